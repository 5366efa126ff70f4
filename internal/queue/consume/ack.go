package consume

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// maxDelayMS bounds the retry delay of an ack item to 90 days (A2).
const maxDelayMS = 90 * 86_400_000

// Ack settles items of one group ("" is QueueMode), and returns their results in request order
// once they are durable. Items that share a partition and lease settle atomically, and
// independently of the others (S12). A rejected item has the error in its result. The Result of an
// item is cleared if it cannot be stored yet.
//
// After a *Refusal with CodeTimeout the write may have happened.
func (svc *Service) Ack(ctx context.Context, tenant queend.ID, group string, items []AckItem) ([]AckResult, error) {
	a := svc.newAckPlan(tenant, ackError(items))
	defer a.release()
	if some := svc.withResults(items); some != nil {
		release, err := a.admitResults(ctx, some)
		if err != nil {
			return nil, err
		}
		defer release()
	}
	a.waitUntil(ctx)
	a.patience.Hurried = namesSeveralPartitions(items)
	run := a.runAroundBucket
	if len(items) > produce.PartItems {
		run = a.runParts
	}
	results, lsn, err := run(state.OrQueueMode(group), items)
	if err == nil && a.unread == len(items) {
		err = a.unreadErr
	}
	if err != nil {
		return nil, err
	}
	if err := svc.engine.Await(ctx, lsn); err != nil {
		return failFlush(results, err)
	}
	var batch Batch
	batch.addAck(results)
	svc.CountBatch(&batch)
	return results, nil
}

// run settles items in one hold of the lock, after any disk reads that they need.
func (a *ackPlan) run(group string, items []AckItem) (results []AckResult, lsn queend.LSN, err error) {
	err = a.svc.engine.Plan(func() bool {
		results, lsn = a.try(group, items)
		return results != nil
	}, a.load)
	return results, lsn, err
}

// PartPartitions bounds the partitions in one part of a large ack.
const PartPartitions = 512

// runParts is run for a large batch, some partitions at a time. If a read fails, the earlier parts
// stay settled.
func (a *ackPlan) runParts(group string, items []AckItem) ([]AckResult, queend.LSN, error) {
	return a.inParts(group, items, PartPartitions, a.runAroundBucket)
}

// inParts has the items settled in parts with at most a number of partitions.
func (a *ackPlan) inParts(group string, items []AckItem, partitions int,
	run func(string, []AckItem) ([]AckResult, queend.LSN, error),
) (results []AckResult, lsn queend.LSN, err error) {
	left := produce.GroupBy(len(items), func(i int) (key ackPartKey) {
		if items[i].Refused == "" {
			key.partition, _ = queend.ParseID(items[i].Partition) //nolint:errcheck // the plan refuses the item
		}
		if key.partition.IsZero() {
			key.alone = i / produce.PartItems
		}
		return key
	})
	if len(left.Ends) == 1 {
		return run(group, items)
	}
	results = make([]AckResult, len(items))
	var part []AckItem
	for len(left.Order) > 0 {
		at, _ := left.Take(partitions, produce.PartItems, func(int32) int { return 1 })
		part = slices.Grow(part[:0], len(at))
		for _, i := range at {
			part = append(part, items[i])
		}
		var got []AckResult
		got, lsn, err = run(group, part)
		if err != nil {
			return nil, 0, err
		}
		for k, i := range at {
			results[i] = got[k]
		}
		a.forgetReads()
	}
	return results, lsn, nil
}

// forgetReads drops what the plan has read, and what it has yet to read.
func (a *ackPlan) forgetReads() {
	a.lookup.Release()
	a.messages.Reset()
}

// ackPartKey is the same for items that must be in the same part.
type ackPartKey struct {
	partition queend.ID
	alone     int // for items without a valid partition: the number of their part
}

// try plans and commits the items. The results are nil if load must run first. The caller holds
// the lock.
func (a *ackPlan) try(group string, items []AckItem) (results []AckResult, lsn queend.LSN) {
	a.begin()
	results = a.ack(group, items)
	if !a.ready {
		return nil, 0
	}
	a.count(items, results)
	a.counted = true
	return results, a.commit()
}

// failFlush turns a log failure into item errors (S4). A timeout still fails the whole call.
func failFlush(results []AckResult, err error) ([]AckResult, error) {
	if _, refused := errors.AsType[*engine.Refusal](err); refused {
		return nil, err
	}
	return refuseAll(len(results), errFlush), nil
}

// ackError is the first error text of a call (R30).
func ackError(items []AckItem) string {
	for i := range items {
		if items[i].Error != "" && items[i].Refused == "" {
			return sharedError(items[i].Error, len(items))
		}
	}
	return ""
}

// SharedErrorBytes bounds all copies of a call's first error text, which is stored in every dead
// letter whose item has none.
const SharedErrorBytes = 32 << 20

// sharedError truncates text so that n copies fit into SharedErrorBytes.
func sharedError(text string, n int) string {
	if most := max(SharedErrorBytes/n, 256); len(text) > most {
		return strings.ToValidUTF8(text[:most], "")
	}
	return text
}

// ackCall is the items of a request that share a partition and lease.
type ackCall struct {
	callKey
	at []int // indexes of the items in the request
}

type callKey struct {
	partition *state.Partition
	lease     string
}

// ack plans a request. The results are valid only if a.ready is still true.
func (a *ackPlan) ack(group string, items []AckItem) []AckResult {
	results := make([]AckResult, len(items))
	calls := a.calls(items, results)
	a.order = slices.Grow(a.order, len(calls))
	for _, c := range calls {
		entries := slices.Grow(a.buffers.entries[:0], len(c.at))
		for _, at := range c.at {
			entries = append(entries, a.entryOf(c.partition, &items[at]))
		}
		a.buffers.entries = entries
		for i, r := range a.settleLease(c.partition, group, c.lease, entries) {
			results[c.at[i]] = r
		}
	}
	return results
}

// calls groups items by partition and lease, in order of first appearance. It fills in the results
// of items that are already rejected or name an unknown partition.
func (a *ackPlan) calls(items []AckItem, results []AckResult) (calls []ackCall) {
	found, indexes := a.buffers.calls, make([]int, len(items))
	calls = make([]ackCall, 0, min(len(items), MaxPopPartitions))
	clear(found)
	for first, end := 0, 0; first < len(items); first = end {
		it := &items[first]
		for end = first; end < len(items) && it.sharesCall(&items[end]); end++ {
			indexes[end] = end
		}
		at := indexes[first:end:end]
		p, problem := a.partition(it)
		key := callKey{p, it.Lease}
		switch earlier, known := found[key]; {
		case it.Refused != "" || p == nil:
			for _, i := range at {
				results[i].Error = cmp.Or(it.Refused, problem)
			}
		case known:
			calls[earlier].at = append(calls[earlier].at, at...)
		default:
			found[key] = len(calls)
			calls = append(calls, ackCall{key, at})
		}
	}
	return calls
}

func (it *AckItem) sharesCall(other *AckItem) bool {
	return it.Partition == other.Partition && it.Lease == other.Lease && it.Refused == other.Refused
}

func (a *ackPlan) entryOf(p *state.Partition, it *AckItem) ackEntry {
	e := ackEntry{item: it, refused: itemRefusal(it)}
	if it.hasResult() && e.refused == "" {
		_, e.refused = a.storedResult(p.Queue, it)
	}
	return e
}

// itemRefusal validates an item's delay, and returns the error text or "".
func itemRefusal(it *AckItem) string {
	switch {
	case it.DelayMS < 0:
		return ""
	case it.Signal != Failed && it.Signal != Retry:
		return errDelayStatus
	case it.DelayMS > maxDelayMS:
		return errDelayRange
	}
	return ""
}

// settleLease checks the lease ("" for none) of items on one partition, and settles them (R20,
// R33, R34, A7).
func (a *ackPlan) settleLease(p *state.Partition, group, lease string, entries []ackEntry) []AckResult {
	target, found := a.target(p, a.groupOfLease(p.Queue, group, lease))
	if !found {
		return refuseAll(len(entries), errNoConsumer)
	}
	if target.cursor.Parallel(p) {
		return (&jobAck{ackPlan: a, target: target}).run(entries)
	}
	return a.settleOrdered(target, lease, entries)
}

// settleOrdered is settleLease for an ordered cursor, which has one lease for all of its items.
func (a *ackPlan) settleOrdered(target *ackTarget, lease string, entries []ackEntry) []AckResult {
	if lease == "" {
		if target.Partition.Queue.Options.RequireLease {
			return refuseAll(len(entries), errLeaseRequired)
		}
		return a.ackTogether(target, false, entries)
	}
	switch id := a.parseLease(lease); {
	case id.IsZero():
	case target.cursor.Leased(a.rec.Timestamp) && target.cursor.Inflight.Lease == id:
		for i := range entries {
			entries[i].ownsLease = true
		}
		results := a.ackTogether(target, true, entries)
		a.rememberNack(target, id, entries, results)
		return results
	case target.cursor.Settled == id:
		return a.repeat(target, entries)
	default:
		if results := repeatNack(target.cursor, id, entries); results != nil {
			return results
		}
	}
	return refuseAll(len(entries), errBadLease)
}

func refuseAll(n int, text string) []AckResult {
	return slices.Repeat([]AckResult{{Error: text}}, n)
}

// repeat gives a retransmitted ack the results of the original, which completed the batch and
// ended the lease (R34). It changes nothing.
func (a *ackPlan) repeat(target *ackTarget, entries []ackEntry) []AckResult {
	cur := target.cursor
	results := make([]AckResult, len(entries))
	released := false
	for i, e := range entries {
		results[i].Error = errBadLease
		if e.refused != "" || e.item.Signal != Completed {
			continue
		}
		lo := cur.SettledFrom + 1
		if target.Group.Conflation {
			lo = cur.SettledTo
		}
		at, found := a.findOffset(target, e.item.TxnID, a.since(target.Partition), lo, cur.SettledTo)
		if !found {
			continue
		}
		results[i] = AckResult{Success: true}
		if target.Group.Conflation {
			results[i].Conflated = int64(cur.SettledTo-cur.SettledFrom) - 1
		}
		released = released || at == cur.SettledTo
	}
	for i := range results {
		results[i].LeaseReleased = released
	}
	return results
}
