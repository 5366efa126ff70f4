package admin

import (
	"context"
	"maps"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
)

// MaxAtomicDelete is how many partitions and dead letters together a queue may have and
// still be deleted in a single record, which holds the lock for about 20 ms.
const MaxAtomicDelete = 20_000

// DeleteQueue removes a queue with all its data and options.
//
// A large queue is first frozen and emptied in several records, so that it does not block other queues. A
// crash can then leave part of it, which a repeated request removes.
func (svc *Service) DeleteQueue(ctx context.Context, tenant queend.ID, name string) (existed bool, err error) {
	var large *state.Queue
	svc.engine.Locked(func() {
		if q := svc.state.Queue(tenant, name); q != nil && q.ByName.Len()+q.DeadLetters.Len() > MaxAtomicDelete {
			large = q
		}
	})
	if large != nil {
		thaw := svc.engine.Freeze(large.QueueKey)
		defer thaw()
		svc.engine.Locked(func() { engine.NoteChangeTime(ctx, svc.engine.Begin()) })
		svc.emptyQueue(large)
	}
	var lsn queend.LSN
	svc.engine.Locked(func() {
		rec := svc.engine.Begin()
		if q := svc.state.Queue(tenant, name); q != nil && !q.IsInternal() {
			existed = true
			engine.NoteChangeTime(ctx, rec)
			svc.producer.NoteDeletion(rec, q)
			svc.state.ForgetFirstOffset(rec, q)
			for _, group := range slices.Sorted(maps.Keys(q.Groups)) { // a simulation needs a fixed order
				svc.state.ForgetConsumed(rec, q.Groups[group])
			}
			if outcomeQueue := svc.state.OutcomeQueueOf(q); outcomeQueue != nil {
				rec.Add(&state.QueueGone{ID: outcomeQueue.ID})
			}
			rec.Add(&state.QueueGone{ID: q.ID})
		}
		lsn = svc.engine.Commit(rec)
	})
	return existed, svc.engine.Await(ctx, lsn)
}

// emptyQueue removes the dead letters and partitions that a queue has now. A partition
// that gets another dead letter meanwhile stays, since a dead letter needs its partition.
func (svc *Service) emptyQueue(q *state.Queue) {
	svc.deadLetters.DeleteSelection(svc.deadLetters.OfQueue(q))
	var last queend.PartitionID
	svc.engine.Locked(func() { last = svc.state.LastPartition })
	for walk, more := q.Walk(), true; more; {
		svc.engine.Locked(func() {
			rec := svc.engine.Begin()
			for p := range svc.state.Partitions.Views(slices.Values(walk.Next(store.ScanStepFor(q)))) {
				if p.DeadLetters == 0 {
					rec.Add(&state.PartitionGone{ID: p.ID})
				}
			}
			svc.engine.Commit(rec)
			more = walk.From <= last && !walk.Done()
		})
	}
}
