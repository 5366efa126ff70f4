package consume

import (
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// noteDraining lets the record use the memory's reserve if its acks complete a leased message (A20). Otherwise no
// worker that passes its messages on could drain its queue.
func (a *ackPlan) noteDraining() {
	if a.svc.engine.Memory.Level() < engine.MemoryFull {
		return
	}
	a.rec.Drains = slices.ContainsFunc(a.order, func(t *ackTarget) bool { return t.completesLeased(a.rec.Timestamp) })
}

// commitDraining commits such a record, and charges the reserve for what it has added.
func (a *ackPlan) commitDraining() queend.LSN {
	timers := a.svc.state.Timers.Len()
	lsn := a.svc.engine.CommitWithTime(a.rec)
	a.svc.engine.Memory.ChargeReserve(int(a.rec.Partitions) + a.svc.state.Timers.Len() - timers)
	return lsn
}

func (target *ackTarget) completesLeased(now int64) bool {
	before := target.before
	if before.Jobs() != nil {
		return slices.ContainsFunc(target.jobs.spans, func(span state.JobSpan) bool {
			job := before.Job(span.First)
			return span.Done && job.Leased(now)
		})
	}
	if !before.Leased(now) {
		return false
	}
	for off := before.Committed + 1; off <= before.Inflight.BatchEnd; off++ {
		if target.cursor.IsDone(off) && !before.IsDone(off) {
			return true
		}
	}
	return false
}
