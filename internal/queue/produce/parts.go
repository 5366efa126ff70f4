package produce

import (
	"context"
	"math"
	"slices"

	"queend"
	"queend/internal/state"
)

// A large push is stored in parts, so that it does not hold the lock for long. One partition's
// items are never split: if they exceed a part, they are staged (stage.go).
const (
	PartItems = 4000    // items planned in one hold of the lock
	partBytes = 8 << 20 // bytes planned in one hold of the lock
	// PartWork bounds a record's partitions times their groups. Updating the readiness of one such
	// pair takes some tens of nanoseconds.
	PartWork = 50_000
)

// PushReceipts are the results of a push in a third of the memory. They refer to its items,
// whose Queue and TxnID must not change.
type PushReceipts struct {
	items    []PushItem
	receipts []receipt
	names    []string         // the distinct partitions that results name
	nameAt   map[string]int32 // see receipt.chosen
	errors   []string         // distinct texts; the first is ""
}

// receipt is a PushResult without the fields that its item has.
type receipt struct {
	id     queend.ID     // the message id; for a failed item, its generated transaction id
	offset queend.Offset // the offset; for a scheduled item, its DeliverAt
	status PushStatus
	error  int16 // index in errors
	chosen int32 // index in names plus one, or 0
}

// At returns the result of item i. A generated transaction id is appended to buf.
func (r *PushReceipts) At(i int, buf []byte) PushResult {
	it, got := &r.items[i], &r.receipts[i]
	out := PushResult{Status: got.status, ID: got.id, TxnID: it.TxnID, Queue: it.Queue, Offset: got.offset, Error: r.errors[got.error]}
	if len(it.TxnID) == 0 {
		out.TxnID = got.id.Append(buf)
	}
	if got.chosen > 0 {
		out.Partition = r.names[got.chosen-1]
	}
	if out.failed() {
		out.ID = queend.ID{}
	}
	if out.Status == PushScheduled {
		out.Offset, out.DeliverAt = queend.NoOffset, int64(got.offset)
	}
	return out
}

func (r *PushReceipts) set(i int32, res *PushResult) {
	got := receipt{id: res.ID, offset: res.Offset, status: res.Status}
	if res.failed() {
		got.id, _ = queend.ParseID(string(res.TxnID)) //nolint:errcheck // only used if the broker has made it
		got.error = r.errorIndex(res.Error)
	}
	if res.Status == PushScheduled {
		got.offset = queend.Offset(res.DeliverAt)
	}
	if res.Partition != "" {
		got.chosen = r.choiceOf(res.Partition)
	}
	r.receipts[i] = got
}

func (r *PushReceipts) choiceOf(partition string) int32 {
	if r.nameAt == nil {
		r.nameAt = map[string]int32{}
	}
	if r.nameAt[partition] == 0 {
		r.names = append(r.names, partition)
		r.nameAt[partition] = int32(len(r.names))
	}
	return r.nameAt[partition]
}

func (r *PushReceipts) errorIndex(text string) int16 {
	if !slices.Contains(r.errors, text) {
		r.errors = append(r.errors, text)
	}
	return int16(slices.Index(r.errors, text))
}

// PushMany is Push for very many items. Its results take less memory.
func (svc *Service) PushMany(ctx context.Context, tenant queend.ID, producer *string, items []PushItem) (*PushReceipts, error) {
	_, release, err := svc.AdmitItems(ctx, items)
	if err != nil {
		return nil, err
	}
	defer release()
	return svc.pushParts(ctx, tenant, producer, items)
}

// largePush is a push that is stored part by part.
type largePush struct {
	*PushReceipts
	svc      *Service
	tenant   queend.ID
	producer *string
	counted  bool       // an earlier part has counted the request in the totals
	spooling bool       // the last part went to the spool
	lsn      queend.LSN // of the last record

	// The current part. All parts reuse this memory.
	part    []PushItem
	results []PushResult
}

// partWeight is an item's share of partBytes. Its minimum enforces PartItems.
func (it *PushItem) partWeight() int {
	return max(partBytes/PartItems, len(it.Payload)+len(it.TxnID)+len(it.Headers))
}

// partKey is equal for the items that must be stored together.
type partKey struct {
	queue, partition string
	batch            int // for delayed items and jobs, the number of their batch from 1; otherwise 0
}

// partKey returns the key of item i. Timers cannot be staged, so the delayed items of a partition are
// stored in batches. One that replaces a job must keep its place among the messages. An item for a pool is independent
// of all others. parallel is nil unless its queue is that.
func (it *PushItem) partKey(i int, parallel *state.Options) partKey {
	if parallel != nil {
		if _, alone := it.poolOf(parallel); alone {
			return partKey{it.Queue, it.Partition, 1 + i}
		}
	}
	if it.Delay != nil && !it.Replace {
		return partKey{it.Queue, it.Partition, 1 + i/PartItems}
	}
	return partKey{it.Queue, it.Partition, 0}
}

func (svc *Service) pushParts(ctx context.Context, tenant queend.ID, producer *string, items []PushItem) (*PushReceipts, error) {
	var err error
	svc.engine.Locked(func() { err = svc.EnsureJobQueues(tenant, items) }) // their options decide the parts
	if err != nil {
		return nil, err
	}
	if err := svc.checkItemsAhead(tenant, items); err != nil {
		return nil, err
	}
	if err := svc.checkRoomAhead(tenant, producer, items); err != nil {
		return nil, err
	}
	if err := svc.checkMemoryAhead(tenant, items); err != nil {
		return nil, err
	}
	x := largePush{svc: svc, tenant: tenant, producer: producer}
	x.PushReceipts = &PushReceipts{items: items, receipts: make([]receipt, len(items)), errors: []string{""}}
	parallel := svc.parallelQueues(tenant, items)
	left := GroupBy(len(items), func(i int) partKey { return items[i].partKey(i, parallel[items[i].Queue]) })
	maxPartitions := MaxSpareTargets // so that every part fits into the reused plan memory
	for len(left.Order) > 0 {
		before, partitions := left, maxPartitions
		if x.spooling {
			partitions = math.MaxInt // each part costs a sync
		}
		at, weight := left.Take(partitions, partBytes, func(i int32) int { return items[i].partWeight() })
		stored, err := false, error(nil)
		if weight > partBytes && !slices.ContainsFunc(at, func(i int32) bool { return items[i].delayed() }) {
			stored, err = x.stage(at)
		}
		if !stored && err == nil {
			err = x.store(ctx, at, partitions == 1)
		}
		if err == errTooWide {
			left, maxPartitions = before, max(maxPartitions/2, 1)
			continue
		}
		if err != nil {
			return nil, err
		}
		x.counted = true
	}
	if err := svc.engine.Await(ctx, x.lsn); err != nil {
		return nil, err
	}
	svc.traffic.Meters.PushRequests.Add(1)
	for i := range x.receipts {
		if x.receipts[i].status == PushQueued {
			svc.traffic.Meters.PushMessages.Add(1)
		}
	}
	return x.PushReceipts, nil
}

// gather makes the items at the given indexes the current part.
func (x *largePush) gather(at []int32) {
	x.part, x.results = slices.Grow(x.part[:0], len(at)), slices.Grow(x.results[:0], len(at))[:len(at)]
	for _, i := range at {
		x.part = append(x.part, x.items[i])
	}
}

// store plans and commits a part in one hold of the lock, or spools it. smallest says that the part cannot be
// split, although it has many partitions if its queue has become parallel during the push.
func (x *largePush) store(ctx context.Context, at []int32, smallest bool) error {
	x.gather(at)
	results := x.results
	lsn, spool, err := x.svc.planPush(x.tenant, x.producer, x.part, results, pushSource{part: true, counted: x.counted, smallest: smallest})
	x.spooling = spool
	if spool {
		results, err = x.svc.spoolPush(ctx, x.tenant, x.producer, x.part)
	}
	if err != nil {
		return err
	}
	for k, i := range at {
		x.set(i, &results[k])
	}
	x.lsn = max(x.lsn, lsn)
	return nil
}

// tooWide reports whether applying the plan would hold the lock too long and it can be split.
func (p *PushPlan) tooWide() bool {
	if len(p.targets.all) <= 1 {
		return false
	}
	work := 0
	for _, tg := range p.targets.all {
		if q := tg.queue.live; q != nil {
			work += len(q.Groups)
		} else {
			work += len(p.svc.state.Labels) // each may register a group on the new queue
		}
	}
	return work > PartWork
}
