package broker

import (
	"context"
	"slices"

	"queend"
)

// maxAtomicDelete is how many partitions and dead letters together a queue may have and
// still be deleted in a single record, which holds the lock for about 20 ms.
const maxAtomicDelete = 20_000

// DeleteQueue removes a queue with its messages, cursors, dead letters,
// registrations and options; existed is false when there was none.
//
// A large queue is emptied in several records first, so that it does not block other
// requests. A crash before the answer can leave a part of it; deleting again removes that.
func (svc *adminService) DeleteQueue(ctx context.Context, tenant queend.ID, name string) (existed bool, err error) {
	var large *queue
	svc.locked(func() {
		if q := svc.state.queue(tenant, name); q != nil && q.byName.len()+q.deadLetters.len() > maxAtomicDelete {
			large = q
		}
	})
	if large != nil {
		svc.emptyQueue(large)
	}
	var lsn queend.LSN
	svc.locked(func() {
		rec := svc.begin()
		if q := svc.state.queue(tenant, name); q != nil && !q.isInternal() {
			existed = true
			rec.add(&queueGone{q.id})
		}
		lsn = svc.commit(rec)
	})
	return existed, svc.await(ctx, lsn)
}

// emptyQueue removes the dead letters and partitions that a queue has now. A partition
// that gets another dead letter meanwhile stays, since a dead letter needs its partition.
func (svc *adminService) emptyQueue(q *queue) {
	svc.deadLetters.deleteSelection(svc.deadLetters.deadLettersOf(q))
	var end int
	svc.locked(func() { end = len(q.order) })
	for next := 0; next < end; {
		svc.locked(func() {
			rec, from := svc.begin(), next
			next += scanStepFor(q)
			parts := svc.state.partitionsAt(q, from, next)
			for _, p := range slices.DeleteFunc(parts, func(p *partition) bool { return p.deadLetters > 0 }) {
				rec.add(&partitionGone{p.id})
			}
			svc.commit(rec)
		})
	}
}
