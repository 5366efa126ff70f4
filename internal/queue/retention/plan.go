package retention

import (
	"cmp"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// retainStep examines some partitions, and logs their changes.
func (svc *Service) retainStep(step []queend.PartitionID) error {
	err := svc.tryStep(step, true)
	for err == nil && svc.unfinished && !svc.engine.Tasks.Stopping() {
		err = svc.tryStep(step, true)
	}
	if half := len(step) / 2; err != nil && half > 0 { // an unreadable partition must not hold up the others
		return cmp.Or(svc.retainStep(step[:half]), svc.retainStep(step[half:]))
	}
	// An unreadable file must still expire, even if it is needed to count exactly what a group loses.
	if err != nil && svc.tryStep(step, false) != nil {
		svc.engine.LockedFor(engine.TaskRetention, func() { svc.Due = append(svc.Due, step...) })
	}
	return err
}

// tryStep is one attempt of retainStep. The partitions do not depend on each other, so each hold of the lock commits
// those that need no further read, until its record is full.
func (svc *Service) tryStep(step []queend.PartitionID, exactLosses bool) error {
	now := int64(0) // the time of the first round, which all rounds use so that their reads match
	svc.unfinished = false
	return svc.lookup.Plan(func(lookup *store.IDLookup) bool {
		r := removal{lookup: lookup, exactLosses: exactLosses, rec: svc.engine.Begin()}
		r.local = r.rec
		if svc.engine.Replica != nil {
			r.local = svc.engine.Local.Begin()
		}
		if svc.engine.Plans() {
			now = cmp.Or(now, r.rec.Timestamp)
		} else {
			now = cmp.Or(now, svc.engine.LoggedNow())
		}
		all := svc.state.Partitions.GetAll(step)
		state.Prefetch(all)
		planned := all[:0]
		step = nil
		for _, p := range all {
			if r.cursors < store.BulkScanStep && svc.planRetention(&r, now, p) {
				planned = append(planned, p)
			} else {
				step = append(step, p.ID)
			}
		}
		svc.commit(r.rec, r.local)
		svc.removeOrWatch(planned)
		return len(step) == 0
	})
}

// removal is what one hold of the lock plans.
type removal struct {
	rec, local  *state.Record // for messages and for ids; the same on a single node
	lookup      *store.IDLookup
	exactLosses bool
	cursors     int // the partitions that lose messages, times their groups
}

// ageLimit names the option that removes a queue's messages whether or not they are consumed.
func ageLimit(o *state.Options) LossReason {
	if state.RetentionOf(o).Any == o.MaxWaitTimeSeconds*state.Second {
		return ByMaxWaitTime
	}
	return ByRetention
}

// commit logs the records of a step. A cluster member forgets ids only by a time that is in the
// replicated log (CL11).
func (svc *Service) commit(rec, local *state.Record) {
	if local == rec || local.Empty() {
		svc.engine.Commit(rec)
		return
	}
	if svc.engine.Plans() {
		svc.engine.CommitWithTime(rec)
	}
	svc.engine.Local.Commit(local)
}

// planRetention adds the events that remove a partition's expired messages and ids. It returns false, and adds none, if
// the lookup must load first. A follower only forgets ids, and leaves the messages to the leader (CL7).
func (svc *Service) planRetention(r *removal, now int64, p *state.Partition) (ready bool) {
	start, ready := svc.newStart(now, r.lookup, p)
	if !ready {
		return false
	}
	if !svc.engine.Plans() {
		start = p.Start
	}
	if reach := p.RemovalStep(start); reach < start {
		start, svc.unfinished = reach, true
	}
	oldest := p.Oldest
	if cold := p.Cold(); start < p.LocalStart() {
		oldest = cold[cold.At(start)].LastTime // a cold run expires as a whole (OS27)
	} else if start < p.End && p.Listed {
		oldest, ready = r.lookup.TimeAt(p, start)
	}
	if ready && r.exactLosses && start > p.Start && p.Listed {
		_, ready = delivery.Slowest(r.lookup, p) // it looks up the position of every group
	}
	if !ready {
		return false
	}
	p.Oldest = oldest
	if start > p.Start {
		svc.losses.NoteRemoval(r.lookup, p, start, ageLimit(&p.Queue.Options), r.rec.Timestamp)
		outcome.Remove(svc.engine, r.rec, p, start, outcome.ByRetention)
		r.cursors += len(p.Queue.Groups)
	}
	cutoff := now - svc.store.IDWindow(p)
	n := 0
	kept, _ := p.NeededIDs(now)
	for n < len(p.Runs()) && p.Runs()[n].Last < min(max(start, p.LocalStart()), kept) && p.Runs()[n].LastTime < cutoff {
		n++
	}
	if n > 0 {
		r.local.Add(&state.IDsGone{Partition: p.ID, Below: p.Runs()[n-1].Last + 1})
	}
	return true
}

// newStart returns the first offset that a partition must still retain.
func (svc *Service) newStart(now int64, lookup *store.IDLookup, p *state.Partition) (start queend.Offset, ready bool) {
	if !p.Listed {
		return lowestDeadLetter(p), true
	}
	start = p.Start
	if p.Empty() || p.HoldsLinks() || p.HoldsJournals() {
		p.RetentionBlocked = false
		return start, true
	}
	l := state.RetentionOf(&p.Queue.Options)
	if l.Any > 0 && p.Oldest < now-l.Any {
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
