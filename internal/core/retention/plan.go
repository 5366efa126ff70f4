package retention

import (
	"cmp"

	"queend"
	"queend/internal/core/delivery"
	"queend/internal/core/engine"
	"queend/internal/core/loss"
	"queend/internal/core/state"
	"queend/internal/core/store"
)

// retainStep examines some partitions, and logs their changes.
func (svc *Service) retainStep(step []*state.Partition) error {
	err := svc.tryStep(step, true)
	for err == nil && svc.unfinished && !svc.Stopping() {
		err = svc.tryStep(step, true)
	}
	if half := len(step) / 2; err != nil && half > 0 { // an unreadable partition must not hold up the others
		return cmp.Or(svc.retainStep(step[:half]), svc.retainStep(step[half:]))
	}
	// An unreadable file must still expire, even if it is needed to count exactly what a group loses.
	if err != nil && svc.tryStep(step, false) != nil {
		svc.LockedFor(engine.JobRetention, func() { svc.Due = append(svc.Due, step...) })
	}
	return err
}

// tryStep is one attempt of retainStep. A follower only forgets ids, and leaves the removal of
// messages to the leader (CL7).
func (svc *Service) tryStep(step []*state.Partition, exactLosses bool) error {
	now := int64(0) // the time of the first round, which all rounds use so that their reads match
	return svc.store.NewTolerantLookup().For(engine.JobRetention).Plan(func(lookup *store.IDLookup) bool {
		rec, ready := svc.Begin(), true
		svc.unfinished = false
		local := rec // a single node logs both kinds of events together
		if svc.Replica != nil {
			local = svc.BeginLocal()
		}
		if svc.Plans() {
			now = cmp.Or(now, rec.Timestamp)
		} else {
			now = cmp.Or(now, svc.LoggedNow())
		}
		starts := make([]queend.Offset, len(step))
		for i, p := range step {
			if svc.State.Partitions.Get(p.ID) != p {
				continue
			}
			start, planned := svc.planRetention(rec, local, now, lookup, p)
			if planned && exactLosses && start > p.Start && p.Ordinal >= 0 {
				_, planned = delivery.Slowest(lookup, p) // it looks up the position of every group
			}
			starts[i], ready = start, ready && planned
		}
		if !ready {
			return false
		}
		for i, p := range step {
			if starts[i] > p.Start {
				svc.losses.NoteRemoval(lookup, p, starts[i], ageLimit(&p.Queue.Options), rec.Timestamp)
			}
		}
		svc.commit(rec, local)
		for _, p := range step {
			p.RetentionDue = false
			if svc.State.Partitions.Get(p.ID) == p {
				svc.Watch(p)
			}
		}
		return true
	})
}

// ageLimit names the option that removes a queue's messages whether or not they are consumed.
func ageLimit(o *state.Options) loss.Reason {
	if state.RetentionOf(o).Any == o.MaxWaitTimeSeconds*state.Second {
		return loss.MaxWaitTime
	}
	return loss.Retention
}

// commit logs the records of a step. A cluster member forgets ids only by a time that is in the
// replicated log (CL11).
func (svc *Service) commit(rec, local *state.Record) {
	if local == rec || local.Empty() {
		svc.Commit(rec)
		return
	}
	if svc.Plans() {
		svc.CommitWithTime(rec)
	}
	svc.CommitLocal(local)
}

// planRetention adds the event that removes a partition's expired messages to rec, and the one for
// its expired ids to local. It returns the new first offset, or false if the lookup must load first.
func (svc *Service) planRetention(rec, local *state.Record, now int64, lookup *store.IDLookup, p *state.Partition) (queend.Offset, bool) {
	start, ready := svc.newStart(now, lookup, p)
	if !ready {
		return 0, false
	}
	if !svc.Plans() {
		start = p.Start
	}
	if reach := p.RemovalStep(start); reach < start {
		start, svc.unfinished = reach, true
	}
	if cold := p.Cold(); start < p.LocalStart() {
		p.Oldest = cold[cold.At(start)].LastTime // a cold run expires as a whole (OS27)
	} else if start < p.End && p.Ordinal >= 0 {
		if p.Oldest, ready = lookup.TimeAt(p, start); !ready {
			return 0, false
		}
	}
	if start > p.Start {
		engine.Discard(rec, p, start, false)
	}
	cutoff := now - svc.store.IDWindow(p)
	n := 0
	kept, _ := p.LeasedIDs(now)
	for n < len(p.Runs()) && p.Runs()[n].Last < min(max(start, p.LocalStart()), kept) && p.Runs()[n].LastTime < cutoff {
		n++
	}
	if n > 0 {
		local.Add(&state.IDsGone{Partition: p.ID, Below: p.Runs()[n-1].Last + 1})
	}
	return start, true
}

// newStart returns the first offset that a partition must still retain.
func (svc *Service) newStart(now int64, lookup *store.IDLookup, p *state.Partition) (start queend.Offset, ready bool) {
	if p.Ordinal < 0 {
		return lowestDeadLetter(p), true
	}
	start = p.Start
	if p.Empty() {
		p.RetentionBlocked = false
		return start, true
	}
	l := state.RetentionOf(&p.Queue.Options)
	if l.Any > 0 {
		if start, ready = lookup.FirstAt(p, now-l.Any); !ready {
			return 0, false
		}
	}
	if l.Completed == 0 {
		p.RetentionBlocked = false
		return start, true
	}
	old, ready := lookup.FirstAt(p, now-l.Completed)
	if !ready {
		return 0, false
	}
	consumed, ready := delivery.Slowest(lookup, p)
	if !ready {
		return 0, false
	}
	p.RetentionBlocked = consumed < old
	return max(start, min(old, consumed)), true
}

// lowestDeadLetter returns the first offset that a dead-letter partition must retain.
func lowestDeadLetter(p *state.Partition) queend.Offset {
	if p.Queue.DeadLetters.Len() == 0 {
		return p.End
	}
	return max(p.Queue.DeadLetters.At(0).StoredAt, p.Start) // the oldest has the lowest offset
}
