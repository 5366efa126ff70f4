package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// endsDelays reports whether a change sets the option that has delayed retries to 0, which ends all
// running retry delays (A2).
func (svc *Service) endsDelays(before, after *state.QueueSet) bool {
	was, is := &before.Options, &after.Options
	if is.RedeliveryDelayMS != 0 {
		return false
	}
	return was.RedeliveryDelayMS != 0 || svc.engine.Config.APIDefaults >= 2 && was.RetryDelay != 0 && is.RetryDelay == 0
}

// endDelays adds the cursors whose retry delay a change of options ends.
func (svc *Service) endDelays(rec *state.Record, before, after *state.QueueSet) {
	q := svc.state.Queues[after.ID]
	if q == nil || !svc.endsDelays(before, after) {
		return
	}
	for _, g := range q.Groups {
		for _, id := range slices.Sorted(maps.Keys(delivery.Of(g).Alarms)) {
			if p := svc.state.Partitions.Peek(id); p != nil {
				state.EndDelay(rec, p, p.Cursors.Find(g.ID))
			}
		}
	}
}

// MaxAtomicDelays is how many cursors with an alarm a queue may have and still get its delays
// ended in the record that changes the options.
const MaxAtomicDelays = 20_000

// endManyDelays ends retry delays in several records if they are too many for one hold of the
// lock. It runs before the options change, so that repeating the request after a crash completes
// it. The error is a *Refusal.
func (svc *Service) endManyDelays(ctx context.Context, c *Configure) error {
	var large *state.Queue
	svc.engine.Locked(func() {
		q := svc.state.Queue(c.Tenant, c.Queue)
		if q == nil || q.Options.RedeliveryDelayMS == 0 && svc.engine.Config.APIDefaults < 2 || c.DryRun {
			return
		}
		if ev, before, err := svc.planConfigure(c); err == nil && svc.endsDelays(before, ev.set) && hasMoreAlarmsThan(q, MaxAtomicDelays) {
			large = q
		}
	})
	if large == nil {
		return nil
	}
	return svc.scanner.Busy(ctx, large, nil, func(_ *store.IDLookup, p *state.Partition) bool {
		rec := svc.engine.Begin()
		for cur := range p.Cursors.All() {
			state.EndDelay(rec, p, cur)
		}
		svc.engine.Commit(rec)
		return true
	}, nil)
}

// endJobDelays is endManyDelays for the jobs of a queue.
func (svc *Service) endJobDelays(c *Configure) {
	svc.engine.Locked(func() {
		q := svc.state.Queue(c.Tenant, c.Queue)
		if q == nil || c.DryRun {
			return
		}
		if ev, before, err := svc.planConfigure(c); err != nil || !svc.endsDelays(before, ev.set) {
			return // Configure meets the error again
		}
		now := svc.engine.Now()
		byID := func(a, b *state.Group) int { return cmp.Compare(a.ID, b.ID) }
		for _, g := range slices.SortedFunc(maps.Values(q.Groups), byID) {
			svc.delivery.RewriteJobs(g, func(job *state.JobState) {
				if !job.Unacked {
					job.Until = min(job.Until, now)
				}
			})
		}
	})
}

func hasMoreAlarmsThan(q *state.Queue, n int) bool {
	for _, g := range q.Groups {
		n -= len(delivery.Of(g).Alarms)
	}
	return n < 0
}
