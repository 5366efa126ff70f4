package produce

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/state"
)

// reasonPoolTooLong is the error of an item whose chosen partition could not be named in a pop.
const reasonPoolTooLong = "name too long: queue plus partition may have 411 bytes, with the number that the broker adds"

// poolOf returns the pool in which a queue with these options chooses the partition of an item, if it does.
func (it *PushItem) poolOf(o *state.Options) (pool string, is bool) {
	if it.placed {
		return "", false
	}
	return o.PoolFor(it.Partition)
}

// partitionIn returns the name of the partition that gets an item, and whether the broker has chosen it (P1).
func (it *PushItem) partitionIn(o *state.Options) (name string, chosen bool) {
	if pool, is := it.poolOf(o); is {
		return state.JobPartition(pool, it.priorityIn(o)), true
	}
	return cmp.Or(it.Partition, state.DefaultPartition), false
}

// partitionFor is partitionIn, but leaves an item where it is if noteChoice will fail it.
func (q *plannedQueue) partitionFor(it *PushItem) string {
	name, chosen := it.partitionIn(q.opts)
	if chosen && len(q.name)+len(name) > state.MaxNameBytes {
		return cmp.Or(it.Partition, state.DefaultPartition)
	}
	return name
}

// noteChoice names the chosen partition in the outcome of an item, or fails the item if that name is too long.
func (tg *target) noteChoice(it *PushItem, out *pushOutcome) (ok bool) {
	switch name, chosen := it.partitionIn(tg.queue.opts); {
	case !chosen:
	case len(tg.queue.name)+len(name) > state.MaxNameBytes:
		out.Status, out.Error = PushFailed, reasonPoolTooLong
		return false
	default:
		out.Partition = tg.name
	}
	return true
}

// parallelQueues returns the options of the parallel queues among those of some items, by name, or nil if there is
// none.
func (svc *Service) parallelQueues(tenant queend.ID, items []PushItem) (found map[string]*state.Options) {
	for part := range slices.Chunk(items, PartItems) {
		svc.engine.Locked(func() {
			for i := range part {
				repeatsQueue := i > 0 && part[i].Queue == part[i-1].Queue
				if repeatsQueue || found[part[i].Queue] != nil {
					continue
				}
				if q := svc.state.Queue(tenant, part[i].Queue); q != nil && q.Options.Parallel {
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
