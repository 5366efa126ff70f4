package delivery

import (
	"math"
	"slices"

	"queend"
	"queend/internal/state"
)

// This file is trials.go for jobs. Each job of a lease is a trial of its own, because each can be lost on its own.

func jobAt(p *state.Partition, off queend.Offset) state.Address {
	return state.Address{Partition: p.ID, Offset: off}
}

func jobTrialOf(g *state.Group, job *state.JobState) (t trial, is bool) {
	t, is = trialAfter(g, int64(job.Losses), job.Claimed)
	return t, is && job.Unacked
}

func jobPatience(g *state.Group, job *state.JobState, losses int64) int64 {
	var lease int64
	if job.Unacked {
		lease = job.Until - job.Claimed
	}
	return patience(&g.Queue.Options, losses, lease)
}

// JobAtLimit is Position.AtLimit for a job.
func JobAtLimit(p *state.Partition, g *state.Group, off queend.Offset, job *state.JobState) bool {
	limit, x := p.Queue.Options.MaxDeliveries, Of(g).isolation
	return x != nil && limit > 0 && int64(job.Losses) >= limit && x.blame[jobAt(p, off)] == certain
}

// nextSuspects returns the first due suspect that may run now, and how many with its losses may. Otherwise it returns
// until when at the latest they are all held, which is state.Never if there are none.
func nextSuspects(jobs *jobIndex, g *state.Group, now int64) (first *state.JobSpan, room, heldUntil int64) {
	x := Of(g).isolation
	if x == nil {
		x = &noIsolation
	}
	heldUntil = state.Never
	for span := jobs.firstDue(1); span != nil; span = jobs.firstDue(span.Losses + 1) {
		losses := int64(span.Losses)
		switch until := x.heldUntil(losses, jobPatience(g, &span.JobState, losses)); {
		case until == 0:
			return span, int64(x.room(losses, math.MaxInt32)), state.Never
		case until > now:
			heldUntil = min(heldUntil, until)
		case losses > 1 && x.lostAgain.size() == 0: // it begins a round, and the others wait for that
			return span, 1, state.Never
		default:
			return span, math.MaxInt32, state.Never
		}
	}
	return nil, 0, heldUntil
}

// noIsolation stands for that of a group without suspects, and is never changed.
var noIsolation isolation

// lineUpJobs keeps a partition in the line of suspects for as long as one of them is due.
func (d *Dispatcher) lineUpJobs(p *state.Partition, g *state.Group, status Readiness, now int64) {
	x := Of(g).isolation
	if x == nil {
		return
	}
	suspect := indexOf(p, g).firstDue(1)
	if suspect == nil {
		x.waiting.remove(p.ID)
		return
	}
	x.waiting.hold(p, int64(suspect.Losses))
	if status == Ready {
		x.waiting.noteReady(p.ID)
	} else {
		d.Arm(p, g, now+recheckHeld)
	}
}

// PlanJobTrial is PlanTrial for the claim of a job, with its states before and after.
func PlanJobTrial(g *state.Group, was, is *state.JobState) {
	if t, _ := jobTrialOf(g, is); t.losses > 0 {
		isolationOf(g).join(t, max(jobPatience(g, was, t.losses), jobPatience(g, is, t.losses))).planned++
	}
}

func beginJobTrials(p *state.Partition, g *state.Group, span *state.JobSpan, blamed func(queend.Offset) bool) {
	t, is := jobTrialOf(g, &span.JobState)
	for off := span.First; is && off <= span.Last; off++ {
		t.blamed = blamed(off)
		isolationOf(g).begin(jobAt(p, off), t, jobPatience(g, &span.JobState, t.losses))
	}
}

// endJobTrials ends the trials of a span, which are lost if its lease has expired.
func endJobTrials(p *state.Partition, g *state.Group, span *state.JobSpan, now int64) {
	x := Of(g).isolation
	if x == nil || !span.Unacked {
		return
	}
	for off := span.First; off <= span.Last && len(x.trials) > 0; off++ {
		at := jobAt(p, off)
		switch _, onTrial := x.trials[at]; {
		case !onTrial:
		case span.Leased(now):
			x.acked(at)
		default:
			b := x.lost(at, span.Until, jobPatience(g, &span.JobState, int64(span.Losses)), Of(g).leased > 1)
			if b != shared {
				x.blame[at] = b
			}
		}
	}
}

// followJobTrials is followTrials for a span, which may be nil, and those that it replaces.
func followJobTrials(p *state.Partition, g *state.Group, replaced []*state.JobSpan, span *state.JobSpan) {
	now, leased := p.LastUse, span != nil && span.Unacked
	var blamed []queend.Offset
	if x := Of(g).isolation; x != nil {
		for _, old := range replaced {
			at := jobAt(p, old.Last) // a job with blame was lost after all others of its span
			if leased && old.Unacked && old.Lease == span.Lease && old.Losses == span.Losses {
				if span.Until > old.Until {
					x.extended(x.trials[at])
				}
			} else {
				endJobTrials(p, g, old, now)
			}
			if x.blame[at] != shared && old.Losses > 2 { // before that it was not kept apart
				blamed = append(blamed, at.Offset)
			}
			delete(x.blame, at)
		}
	}
	if !leased {
		return
	}
	if span.Claimed == now || span.Leased(now) { // a claim counts even for no time at all
		beginJobTrials(p, g, span, func(off queend.Offset) bool { return slices.Contains(blamed, off) })
	}
}

func restoreJobTrials(p *state.Partition, g *state.Group, span *state.JobSpan, lastDelivery int64) {
	t, is := jobTrialOf(g, &span.JobState)
	switch end := max(span.Until, span.Claimed+1); {
	case !is:
	case end > lastDelivery:
		overLimit := int64(span.Losses) > g.Queue.Options.MaxDeliveries
		beginJobTrials(p, g, span, func(queend.Offset) bool { return overLimit })
	default:
		isolationOf(g).noteLoss(t.losses, end)
	}
}

// forgetJobTrials is for a cursor that loses all its open jobs at once.
func forgetJobTrials(p *state.Partition, g *state.Group) {
	x, jobs := Of(g).isolation, indexOf(p, g)
	if x == nil {
		return
	}
	for span := range jobs.leases.while(jobs.leases.first(), anySpan) {
		endJobTrials(p, g, span, span.Until-1) // as if they were acked
	}
	for at := range x.blame {
		if at.Partition == p.ID {
			delete(x.blame, at)
		}
	}
}
