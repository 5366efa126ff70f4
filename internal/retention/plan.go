package retention

import (
	"cmp"

	"queend"
	"queend/internal/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// retainStep examines some partitions, and logs their changes. A follower only forgets ids, and
// leaves the removal of messages to the leader (CL7).
func (svc *Service) retainStep(step []*state.Partition) error {
	now := int64(0) // of the first round, so that every round asks about the same instants
	err := svc.store.PlanWithLookup(func(lookup *store.IDLookup) bool {
		rec, ready := svc.Begin(), true
		local := rec // a single node logs both kinds of events together
		if svc.Replica != nil {
			local = svc.BeginLocal()
		}
		if svc.Plans() {
			now = cmp.Or(now, rec.Timestamp)
		} else {
			now = cmp.Or(now, svc.LoggedNow())
		}
		for _, p := range step {
			if svc.State.Partitions.Get(p.ID) == p {
				ready = svc.planRetention(rec, local, now, lookup, p) && ready
			}
		}
		if !ready {
			return false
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
	if err != nil {
		svc.Locked(func() { svc.Due = append(svc.Due, step...) })
	}
	return err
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
// its expired ids to local. It returns false if the lookup must load first.
func (svc *Service) planRetention(rec, local *state.Record, now int64, lookup *store.IDLookup, p *state.Partition) (ready bool) {
	start, ready := svc.newStart(now, lookup, p)
	if !ready {
		return false
	}
	if !svc.Plans() {
		start = p.Start
	}
	if start < p.End && p.Ordinal >= 0 {
		if p.Oldest, ready = lookup.TimeAt(p, start); !ready {
			return false
		}
	}
	if start > p.Start {
		rec.Add(&state.LogStart{Partition: p.ID, Start: start})
	}
	cutoff := now - svc.store.IDWindow(p)
	n := 0
	kept, _ := p.LeasedIDs(now)
	for n < len(p.Runs()) && p.Runs()[n].Last < min(start, kept) && p.Runs()[n].LastTime < cutoff {
		n++
	}
	if n > 0 {
		local.Add(&state.IDsGone{Partition: p.ID, Below: p.Runs()[n-1].Last + 1})
	}
	return true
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
