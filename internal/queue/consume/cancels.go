package consume

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/segment"
)

// A message is cancelled by an annotation (J6). Package job takes it out of the line at once where it can. Otherwise a
// claim passes it like an expired one, and until then only the holder of a live lease can still complete it.

// isUnwanted reports whether a claim must pass a message of a candidate, because it has expired or is cancelled.
func (oc *orderedClaim) isUnwanted(c *candidate, m *segment.Message, now int64) bool {
	return state.Expiry(m) <= now || oc.svc.state.IsCancelled(c.partition, c.group, m.Offset)
}

// passIfCancelled adds the outcome of a message that a claim passes, if it is cancelled, and reports whether it is.
func (cl *popClaim) passIfCancelled(rec *state.Record, c *candidate, off queend.Offset) bool {
	annotation, found := cl.svc.state.CancelOf(c.partition, c.group, off)
	if found {
		job := c.pos.Standing(c.partition, off)
		outcome.For(cl.svc.engine, rec, c.group).Add(outcome.CancelledBy(&annotation, c.partition, &job))
	}
	return found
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

// keepLateCancels plans the outcomes of the cancelled messages that an ordered cursor passes without a live lease on
// them.
func (a *ackPlan) keepLateCancels(target *ackTarget) {
	before := cmp.Or(target.before, &state.Cursor{Committed: queend.NoOffset})
	old := before.Marks()
	passed := state.DoneRange{First: before.Committed + 1, Last: target.cursor.Committed}
	for _, done := range slices.Concat([]state.DoneRange{passed}, target.cursor.Marks().DoneFrom(0)) {
		// Ranges that were done before are left out, because they may have any number of annotations.
		for from := old.Next(done.First); from <= done.Last; {
			end := done.Last + 1
			if later := old.DoneFrom(from); len(later) > 0 {
				end = min(end, later[0].First)
			}
			if !a.keepCancelsIn(target, from, end) {
				outcome.For(a.svc.engine, a.rec, target.Group).MarkGap()
				return
			}
			from = old.Next(end)
		}
	}
}

// maxLateCancels bounds the outcomes of keepLateCancels in one record, because one ack can pass any number of messages.
const maxLateCancels = 4096

// keepCancelsIn reports whether there was room for all outcomes.
func (a *ackPlan) keepCancelsIn(target *ackTarget, from, end queend.Offset) bool {
	for annotation := range a.svc.state.Cancels(target.Partition, target.Group, from, end) {
		job := target.standing(annotation.At.Offset)
		if job.Leased(a.rec.Timestamp) {
			continue
		}
		if a.lateCancels == maxLateCancels {
			return false
		}
		a.lateCancels++
		target.outcomes = append(target.outcomes, outcome.CancelledBy(&annotation, target.Partition, &job))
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
			if off := annotation.At.Offset; !part.cursor.IsDone(off) {
				all = append(all, CancelledJob{part.kind.partitionID(p, off, annotation.TxnID), annotation.TxnID})
			}
		}
	}
	return all
}
