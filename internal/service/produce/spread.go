package produce

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"queend"
	"queend/internal/core/spread"
	"queend/internal/core/state"
)

// reasonPoolTooLong is the error of an item whose chosen partition could not be named in a pop.
const reasonPoolTooLong = "name too long: queue plus partition may have 411 bytes, with the number that the broker adds"

// poolOf returns the pool in which a queue with these options chooses the partition of an item, if it does.
func (it *PushItem) poolOf(o *state.Options) (pool string, spread bool) {
	if it.placed {
		return "", false
	}
	return o.PoolFor(it.Partition)
}

// hasOwnTxn reports whether a client has given the item its transaction id. An item from a timer or the spool
// always has one, which otherwise is the text of its message id.
func (it *PushItem) hasOwnTxn() bool {
	var text [36]byte
	return len(it.TxnID) > 0 && (it.id.IsZero() || !bytes.Equal(it.id.Append(text[:0]), it.TxnID))
}

// partitionFor returns the name of the partition that gets an item. Unless the transaction id decides it, each
// call makes a new choice.
func (p *PushPlan) partitionFor(q *plannedQueue, it *PushItem) string {
	pool, spreads := it.poolOf(q.opts)
	switch {
	case !spreads || q.poolTooLong(pool): // noteChoice fails the item in the second case
	case it.hasOwnTxn() && q.opts.DedupWindowSeconds > 0:
		// Stored messages are found again by this hash, so it must never change (FL3).
		return state.PoolMember(pool, int(xxhash.Sum64(it.TxnID)%uint64(q.opts.SpreadPartitions)))
	case !it.delayed():
		return state.PoolMember(pool, p.chooser(q, pool).Next())
	}
	return cmp.Or(it.Partition, state.DefaultPartition)
}

func (p *PushPlan) chooser(q *plannedQueue, pool string) *spread.Chooser {
	if q.choosers[pool] == nil {
		if q.choosers == nil {
			q.choosers = map[string]*spread.Chooser{}
		}
		q.choosers[pool] = p.svc.spread.Chooser(q.live, pool)
	}
	return q.choosers[pool]
}

// poolTooLong reports whether the longest name in a pool exceeds the limit of names (FL2).
func (q *plannedQueue) poolTooLong(pool string) bool {
	var digits [20]byte
	return len(q.name)+len(pool)+len(strconv.AppendInt(digits[:0], q.opts.SpreadPartitions-1, 10)) > state.MaxNameBytes
}

// noteChoice names the chosen partition in the outcome of an item, or fails the item if a name in its pool could
// be too long.
func (tg *target) noteChoice(it *PushItem, out *pushOutcome) (ok bool) {
	pool, spreads := it.poolOf(tg.queue.opts)
	if !spreads {
		return true
	}
	if tg.queue.poolTooLong(pool) {
		out.Status, out.Error = PushFailed, reasonPoolTooLong
		return false
	}
	out.Partition = tg.name
	return true
}

// spreadQueues returns the options of the spread queues among those of some items, by name, or nil if
// there is none.
func (svc *Service) spreadQueues(tenant queend.ID, items []PushItem) (found map[string]*state.Options) {
	for part := range slices.Chunk(items, PartItems) {
		svc.Locked(func() {
			for i := range part {
				if i > 0 && part[i].Queue == part[i-1].Queue || found[part[i].Queue] != nil {
					continue
				}
				if q := svc.State.Queue(tenant, part[i].Queue); q != nil && q.Options.SpreadPartitions > 0 {
					if found == nil {
						found = map[string]*state.Options{}
					}
					found[q.Name] = new(q.Options)
				}
			}
		})
	}
	return found
}
