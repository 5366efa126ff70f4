package timer

import (
	"slices"

	"queend/internal/engine"
	"queend/internal/state"
)

// slots are those of a recurring timer, in wall time. After the system clock was set back, some of the
// future ones have had their turn, and must not fire again (T25).
type slots struct {
	*recurrence
	clock   *state.Clock
	created int64        // in steady time
	shown   []state.Span // the wall times that a running broker saw between the timer's creation and the clock's last step
}

func (svc *Service) slotsOf(r *recurrence, created int64) slots {
	return slots{r, &svc.state.Clock, created, svc.state.Clock.Shown(created)}
}

// passedIn returns the index of a span in which a slot has had its turn, or -1. Every span but the first
// follows a step or a downtime, at whose end the timer has fired for the last slot that it had missed.
func (s slots) passedIn(slot int64) int {
	for i, span := range s.shown {
		if slot >= span.End {
			continue
		}
		if slot >= span.Start || i > 0 && s.latest(slot, span.Start) == slot {
			return i
		}
	}
	return -1
}

// after returns the first slot after a time that has not had its turn.
func (s slots) after(wall int64) (slot int64, ok bool) {
	for {
		slot, ok = s.next(wall)
		span := s.passedIn(slot)
		if !ok || span < 0 {
			return slot, ok
		}
		wall = s.shown[span].End - 1
	}
}

// current returns the slot for which a timer fires that has been due since a slot. fires is false if the
// clock has jumped over that slot, back into a time that it has shown before.
func (s slots) current(due, now int64) (slot int64, fires bool) {
	latest := s.latest(due, now)
	if s.passedIn(latest) >= 0 {
		return due, s.passedIn(due) >= 0 // the timer was held back when that slot had its turn
	}
	predatesTimer := len(s.shown) > 0 && latest < s.shown[0].Start && s.clock.Steady(latest) < s.created
	return latest, !predatesTimer
}

// passOver moves the timers that have no slot to fire for to their next one, and returns the others.
func (svc *Service) passOver(firings []firing) []firing {
	return slices.DeleteFunc(firings, func(f firing) bool {
		if f.idle {
			svc.engine.LockedFor(engine.TaskTimers, func() { svc.moveTo(f.stored, f.next) })
		}
		return f.idle
	})
}

// rewindStep is how many timers one step of a rewind examines.
const rewindStep = 4096

// rewindRetry is the pause before a rewind is repeated because a read has failed.
const rewindRetry = 5 * state.Second

// ClockStepped makes the timers follow a step of the system clock. The caller holds the lock.
func (svc *Service) ClockStepped() {
	svc.rewindFrom = &state.Key{}
	svc.Wake()
}

// rewind examines some timers after a step backwards. One whose next slot was chosen by a fast clock
// would otherwise skip all slots until then. It returns whether there are more. The caller holds
// svc.firing.
func (svc *Service) rewind() (more bool) {
	var candidates []state.Timer
	var now int64
	var stepped bool
	svc.engine.LockedFor(engine.TaskTimers, func() {
		if svc.rewindFrom == nil && svc.rewindAt != 0 && svc.engine.Now() >= svc.rewindAt {
			svc.rewindFrom, svc.rewindAt = &state.Key{}, 0
		}
		if stepped = svc.rewindFrom != nil; stepped {
			now = svc.engine.WallNow()
			candidates, svc.rewindFrom = svc.rewindable(*svc.rewindFrom, now)
		}
		more = svc.rewindFrom != nil
	})
	failed := stepped && svc.rewindAt != 0 // an earlier step failed, so the pause restarts after this one
	for t := range svc.withBodies(engine.TaskTimers, candidates) {
		if slot, earlier := svc.earlierSlot(t, now); earlier {
			svc.engine.LockedFor(engine.TaskTimers, func() { svc.moveTo(t, slot) })
		}
		failed = failed || t.retry
	}
	if failed {
		svc.engine.LockedFor(engine.TaskTimers, func() { svc.rewindAt = svc.engine.Now() + rewindRetry })
	}
	return more
}

// rewindable returns the timers from a key on that may be recurring, and the key at which to continue.
func (svc *Service) rewindable(from state.Key, now int64) (timers []state.Timer, next *state.Key) {
	if !slices.ContainsFunc(svc.state.Clock.Shown(0), func(shown state.Span) bool { return shown.End > now }) {
		return nil, nil
	}
	examined := 0
	for t := range svc.state.Timers.From(from) {
		if examined++; examined > rewindStep {
			return timers, &t.Key
		}
		if t.Named && t.Due > now && t.Due%state.Second == 0 && t.Attempts == 0 {
			timers = append(timers, t)
		}
	}
	return timers, nil
}

// earlierSlot returns the next slot of a timer, if that is before its due time. A start that its owner
// has postponed stays, and so does a timer whose body cannot be read.
func (svc *Service) earlierSlot(t *stored, now int64) (slot int64, earlier bool) {
	if t.err != nil || t.body.Cron == "" {
		return 0, false
	}
	r, err := parseRecurrence(t.body.Cron, t.body.Zone)
	if err != nil {
		return 0, false
	}
	all := svc.slotsOf(r, t.Created)
	if usual, _ := all.after(svc.state.Clock.Wall(t.body.Time)); t.Due > usual {
		return 0, false
	}
	slot, ok := all.after(now)
	return slot, ok && slot < t.Due
}

func (svc *Service) moveTo(t *stored, slot int64) {
	if svc.unchanged(t) {
		rec, moved := svc.engine.Begin(), t.Timer
		moved.Due = slot
		rec.Add(&state.TimerSet{Timer: moved})
		svc.engine.Commit(rec)
	}
}
