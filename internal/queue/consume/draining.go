package consume

import (
	"slices"

	"queend"
	"queend/internal/engine"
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
	for _, change := range target.jobs.spans {
		if job := before.Jobs().At(change.First); change.Done && job != nil && job.Leased(now) {
			return true
		}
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
