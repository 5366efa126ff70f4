package backup

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// A partition is offloaded once it has minBytes of eligible messages, or one has waited for a day. Each time adds a run,
// which takes memory for as long as it is retained (OS18).
const minBytes = 1 << 20

// choice says which partitions a pass takes.
type choice struct {
	unconsumed bool  // also their messages that an active group has not consumed
	minBytes   int64 // of each partition, unless it has waited for a day
	minTotal   int64 // of all of them, or the pass does nothing
	objects    int   // the most that it makes
}

// criteria say which messages of a queue are eligible (OS17), and which partitions are due.
type criteria struct {
	choice
	now, cutoff int64 // they are older than cutoff
}

// criteriaFor needs the lock.
func (svc *Offloader) criteriaFor(q *state.Queue, chosen choice) criteria {
	now := svc.engine.Now()
	if svc.Eager {
		return criteria{choice{unconsumed: true}, now, state.Never}
	}
	age := max(q.Options.OffloadAfterSeconds, q.Options.DedupWindowSeconds) * state.Second
	return criteria{chosen, now, now - age}
}

// share is the messages of a partition that a pass offloads.
type share struct {
	partition queend.PartitionID
	from, end queend.Offset
	earliest  int64 // a lower bound of the timestamp at from
	bytes     int64 // an estimate
}

// surveyStep is how many partitions are examined in one hold of the lock.
const surveyStep = 256

// maxShares ends a survey early, which bounds its memory. The next pass then follows at once.
const maxShares = 1 << 18

// survey returns the shares of the partitions that are due, the oldest first. It leaves out damaged segment files,
// which the store has reported.
func (svc *Offloader) survey(q *state.Queue, chosen choice) (due []share, err error) {
	var c criteria
	lookup := svc.store.NewLocalLookup().For(engine.TaskOffload)
	svc.engine.LockedFor(engine.TaskOffload, func() { c = svc.criteriaFor(q, chosen) })
	pacer := svc.store.NewPacer(engine.TaskOffload, store.Share, svc.engine.Disk.IsTight)
	for walk, more := q.Walk(), true; more && len(due) < maxShares && svc.engine.Tasks.Context.Err() == nil; {
		var possible []queend.PartitionID
		svc.engine.LockedFor(engine.TaskOffload, func() {
			for p := range svc.state.Partitions.Views(slices.Values(walk.Next(surveyStep))) {
				if _, mayBeDue := svc.bound(p, c); mayBeDue {
					possible = append(possible, p.ID)
				}
			}
			more = !walk.Done()
		})
		if more {
			pacer.Rest(0)
		}
		for _, id := range possible {
			if err := lookup.Plan(func(lookup *store.IDLookup) bool {
				p := svc.state.Partitions.Peek(id)
				if p == nil {
					return true
				}
				s, isDue, ready := svc.examine(lookup, p, c)
				if isDue {
					due = append(due, s)
				}
				return ready
			}); err != nil && !store.IsDamage(err) {
				return nil, err
			}
		}
	}
	slices.SortStableFunc(due, func(a, b share) int { return cmp.Compare(a.earliest, b.earliest) })
	return due, svc.engine.Tasks.Context.Err()
}

// bound returns the most that the share of a partition can be, as far as memory tells.
func (svc *Offloader) bound(p *state.Partition, c criteria) (s share, mayBeDue bool) {
	s = share{partition: p.ID, from: p.LocalStart(), end: p.Flushed}
	if s.from >= s.end {
		return s, false
	}
	if !c.unconsumed && p.Queue.HasActiveGroup() {
		consumed, _ := delivery.Slowest(nil, p) // an estimate is never too high
		if s.end = min(s.end, consumed); s.from >= s.end {
			return s, false
		}
	}
	s.earliest, _ = p.TimestampBounds(s.from)
	s.bytes = p.LocalBytes(s.from, s.end)
	return s, s.earliest < c.cutoff && (s.bytes >= c.minBytes || s.earliest < c.cutoff-state.Day)
}

// examine finds the share of a partition. ready is false if the lookup must load first.
func (svc *Offloader) examine(lookup *store.IDLookup, p *state.Partition, c criteria) (s share, due, ready bool) {
	if s, due = svc.bound(p, c); !due {
		return s, false, true
	}
	young, ready := lookup.FirstAt(p, c.cutoff)
	if s.end = svc.store.Objects.SoundEnd(p, s.from, min(s.end, young)); !ready || s.from >= s.end {
		return s, false, ready
	}
	if s.bytes = p.LocalBytes(s.from, s.end); s.bytes >= c.minBytes {
		return s, true, true
	}
	// Behind a group that lags and moves, messages become eligible as it reaches them, whatever their age.
	reached := c.cutoff
	if s.end < young && p.LastUse > c.now-state.Day {
		reached, ready = lookup.TimeAt(p, s.end)
	}
	oldest, known := lookup.TimeAt(p, s.from)
	ready = ready && known
	return s, ready && oldest < reached-state.Day, ready
}
