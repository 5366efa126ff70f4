package consume

import (
	"queend"
	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/segment"
)

// A message is cancelled by an annotation (J6). Package job takes it out of the line at once where it can. Otherwise a
// claim passes it like an expired one, and until then only the holder of a live lease can still complete it.

// isUnwanted reports whether a claim must pass a message of a candidate, because it has expired or is withdrawn.
func (oc *orderedClaim) isUnwanted(c *candidate, m *segment.Message, now int64) bool {
	return state.Expiry(m) <= now || oc.isWithdrawn(c, m.Offset)
}

// isWithdrawn reports whether a message is cancelled or superseded, which takes precedence over its expiry.
func (oc *orderedClaim) isWithdrawn(c *candidate, off queend.Offset) bool {
	return oc.svc.state.IsCancelled(c.partition, c.group, off) || c.isSuperseded(oc.svc.state, off)
}

// handBackIfCancelled turns the failure of a cancelled message of an ordered cursor into a retry without a delay, so
// that the next claim passes it. Giving it up here would complete the messages before it (R26).
func (a *ackPlan) handBackIfCancelled(target *ackTarget, it *settleItem) {
	fails := it.refused == "" && it.signal != Completed
	if fails && a.svc.state.IsCancelled(target.Partition, target.Group, it.at) {
		it.signal, it.delayMS = Retry, -1
	}
}

// finishIfCancelled ends a cancelled job, unless a signal completes it in time, and reports whether it has.
func (a *ackPlan) finishIfCancelled(target *ackTarget, at queend.Offset, signal Signal) bool {
	annotation, found := a.svc.state.CancelOf(target.Partition, target.Group, at)
	if !found {
		return false
	}
	job := target.job(at)
	if signal == Completed && job.Leased(a.rec.Timestamp) {
		return false
	}
	target.outcomes = append(target.outcomes, outcome.CancelledBy(&annotation, target.Partition, &job))
	target.jobs.set(at, state.JobState{Done: true})
	if job.Unacked {
		a.noteJobEnd(target, &job, traffic.Cancelled)
	}
	return true
}

// CancelledJob is a message under a lease whose worker should stop.
type CancelledJob struct {
	Partition queend.ID // as its pop has named it
	TxnID     string
}

// appendCancelled appends the cancelled messages that a lease holds in one partition.
func (svc *Service) appendCancelled(all []CancelledJob, part leasePart) []CancelledJob {
	p := part.Partition
	if !svc.state.HasCancels(p) {
		return all
	}
	for from, end := range delivery.LeasedRanges(part.GroupPartition, part.lease, svc.engine.Now()) {
		for annotation := range svc.state.Cancels(p, part.Group, from, end) {
			off := annotation.At.Offset
			if !part.cursor.IsDone(off) && outcome.MustStop(svc.state, p, part.Group, off) {
				all = append(all, CancelledJob{part.kind.partitionID(p, off, annotation.TxnID), annotation.TxnID})
			}
		}
	}
	return all
}
