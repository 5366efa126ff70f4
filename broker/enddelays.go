package broker

import "context"

// endsDelays reports whether a change of options ends the waits for spaced retries: it
// does when the queue's redelivery delay is set to 0 (A2).
func endsDelays(before, after *queueSet) bool {
	return before.options.RedeliveryDelayMS != 0 && after.options.RedeliveryDelayMS == 0
}

// endDelays adds the rows of the lanes whose wait a change of options ends.
func (svc *adminService) endDelays(rec *record, before, after *queueSet) {
	q := svc.state.queues[after.id]
	if q == nil || !endsDelays(before, after) {
		return
	}
	for _, g := range q.groups {
		for ord := range deliveryOf(g).alarms.all() {
			if p := svc.state.partitions.get(q.order[ord]); p != nil {
				endDelay(rec, p, p.cursors.find(g.id))
			}
		}
	}
}

// endDelay adds a row, which may be nil, without its delay if it has one.
func endDelay(rec *record, p *partition, cur *cursor) {
	if cur != nil && cur.inflight != nil && cur.inflight.notBefore > 0 {
		next := cur.clone()
		next.inflight.notBefore = 0
		next.normalize()
		rec.add(&cursorSet{partition: p.id, cursor: *next})
	}
}

// maxAtomicDelays is how many lanes of a queue may wait for a time, and still have their
// delays ended in the record that changes the options.
const maxAtomicDelays = 20_000

// endManyDelays ends the delays that a configure is about to end, in several records, if
// they are too many for one hold of the lock. It comes before the options change, so that
// repeating the request after a crash completes it. The error is a *Refusal.
func (svc *adminService) endManyDelays(ctx context.Context, c *Configure) error {
	var large *queue
	svc.locked(func() {
		q := svc.state.queue(c.Tenant, c.Queue)
		if q == nil || q.options.RedeliveryDelayMS == 0 {
			return
		}
		if ev, before, err := svc.planConfigure(c); err == nil && endsDelays(before, ev.set) && waitsInMoreThan(q, maxAtomicDelays) {
			large = q
		}
	})
	if large == nil {
		return nil
	}
	return svc.scanner.scanPartitions(ctx, large, Page{}, func(_ *idLookup, p *partition) bool {
		rec := svc.begin()
		for cur := range p.cursors.all() {
			endDelay(rec, p, cur)
		}
		svc.commit(rec)
		return true
	}, nil)
}

// waitsInMoreThan reports whether more than n lanes of the queue have an alarm.
func waitsInMoreThan(q *queue, n int) bool {
	for _, g := range q.groups {
		for range deliveryOf(g).alarms.all() {
			if n--; n < 0 {
				return true
			}
		}
	}
	return false
}
