package produce

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"queend"
	"queend/internal/state"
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

// txnIsID reports whether the transaction id is the text of the message id.
func (it *PushItem) txnIsID() bool {
	var text [36]byte
	return !it.id.IsZero() && bytes.Equal(it.id.Append(text[:0]), it.TxnID)
}

// placedByTxn reports whether the transaction id decides the partition in a pool (FL3), for which a client must have
// chosen it. An item from a timer or the spool always has one, which otherwise is the text of its message id.
func (it *PushItem) placedByTxn(o *state.Options) bool {
	return o.DedupWindowSeconds > 0 && len(it.TxnID) > 0 && (it.clientsID || !it.txnIsID())
}

// partitionOfTxn is how stored messages are found again, so it must never change (FL3).
func (it *PushItem) partitionOfTxn(o *state.Options, pool string) string {
	return state.PoolMember(pool, int(xxhash.Sum64(it.TxnID)%uint64(o.SpreadPartitions)))
}

// spooledPartition returns the partition that the spool record of an item names. The record does not say who chose
// its message id, so an item that this id places is placed now (B11). The caller holds the lock.
func (svc *Service) spooledPartition(tenant queend.ID, it *PushItem) string {
	if !it.clientsID || !it.txnIsID() {
		return it.Partition
	}
	if live := svc.State.Queue(tenant, it.Queue); live != nil && live.Options.Spreads() {
		q := plannedQueue{name: live.Name, opts: &live.Options}
		if pool, spreads := it.poolOf(q.opts); spreads && !q.poolTooLong(pool, it) && it.placedByTxn(q.opts) {
			return it.partitionOfTxn(q.opts, pool)
		}
	}
	return it.Partition
}

// partitionFor returns the name of the partition that gets an item. On a spread queue each call makes a new choice,
// unless the transaction id decides it.
func (p *PushPlan) partitionFor(q *plannedQueue, it *PushItem) string {
	pool, spreads := it.poolOf(q.opts)
	switch {
	case !spreads || q.poolTooLong(pool, it): // noteChoice fails the item in the second case
	case q.opts.Parallel:
		return state.JobPartition(pool, it.priorityIn(q.opts))
	case it.placedByTxn(q.opts):
		return it.partitionOfTxn(q.opts, pool)
	case !it.delayed():
		return state.PoolMember(pool, p.chooser(q, pool).Next())
	}
	return cmp.Or(it.Partition, state.DefaultPartition)
}

func (p *PushPlan) chooser(q *plannedQueue, pool string) *Chooser {
	if q.choosers[pool] == nil {
		if q.choosers == nil {
			q.choosers = map[string]*Chooser{}
		}
		q.choosers[pool] = p.svc.spread.Chooser(q.live, pool)
	}
	return q.choosers[pool]
}

// poolTooLong reports whether a name that an item may get in a pool exceeds the limit of names (FL2).
func (q *plannedQueue) poolTooLong(pool string, it *PushItem) bool {
	if q.opts.Parallel {
		return len(q.name)+len(state.JobPartition(pool, it.priorityIn(q.opts))) > state.MaxNameBytes
	}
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
	if tg.queue.poolTooLong(pool, it) {
		out.Status, out.Error = PushFailed, reasonPoolTooLong
		return false
	}
	out.Partition = tg.name
	return true
}

// spreadQueues returns the options of the spread and parallel queues among those of some items, by name, or nil if
// there is none.
func (svc *Service) spreadQueues(tenant queend.ID, items []PushItem) (found map[string]*state.Options) {
	for part := range slices.Chunk(items, PartItems) {
		svc.Locked(func() {
			for i := range part {
				if i > 0 && part[i].Queue == part[i-1].Queue || found[part[i].Queue] != nil {
					continue
				}
				if q := svc.State.Queue(tenant, part[i].Queue); q != nil && q.Options.HasPools() {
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
