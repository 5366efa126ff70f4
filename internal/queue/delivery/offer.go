package delivery

import (
	"queend"
	"queend/internal/state"
	"queend/sched"
)

// Under a flow policy a ready partition may be held, and a token or a free place may release any of them. Pops
// are therefore not woken for a partition. After every change, offer wakes as many as could claim something,
// less those that are on their way already.

// scheduled is the delivery state of a group with a scheduler.
type scheduled struct {
	*Scheduler
	group     *state.Group
	woken     int // pops that offer has woken, and that have neither ended nor parked again
	pinned    [popKinds]pinnedWaits
	lastRetry *state.Partition // that putRetryForward has moved, until it is claimed
	armedAt   int64            // the time of its timer, or state.Never
}

func newScheduled(g *state.Group, scheduler *Scheduler) *scheduled {
	s := &scheduled{Scheduler: scheduler, group: g, armedAt: state.Never}
	s.OnRelease = s.releasePinned
	return s
}

// offer wakes the pops that could claim now, and sets the timer for the next token (FL28).
func (d *Dispatcher) offer(s *scheduled, now int64) {
	if Of(s.group).scheduled != s {
		return // its policy or its group has been replaced
	}
	d.arm(s, now)
	if s.group.Paused(now) {
		return
	}
	for claimable := s.Claimable(now); s.woken < claimable; {
		if !s.wakeOldest(anyPop, now) {
			return
		}
	}
	if s.woken == 0 && s.Next(false, now) != nil {
		s.wakeOldest(needsNoPlace, now)
	}
}

// arm sets the group's one timer. An entry of the wheel cannot be cancelled, so none is more than a minute away.
func (d *Dispatcher) arm(s *scheduled, now int64) {
	due := s.Due(now)
	if at := min(max(due, now+1), now+state.Minute); due < state.Never && at < s.armedAt {
		s.armedAt = at
		d.engine.Wheel.Schedule(at, sched.Key{Kind: d.flowTimer, A: uint64(s.group.ID)})
	}
}

func (d *Dispatcher) onFlowTimer(now int64, k sched.Key) {
	g := d.state.Groups[queend.GroupID(k.A)]
	if g == nil || Of(g).scheduled == nil || now < Of(g).scheduled.armedAt {
		return
	}
	s := Of(g).scheduled
	s.armedAt = state.Never
	s.Advance(now)
	d.offer(s, now)
}

func needsNoPlace(w *Waiter) bool { return w.AutoAck }

// wakeOldest wakes the oldest of some pops that could claim something, and reports whether there is one.
func (s *scheduled) wakeOldest(among func(*Waiter) bool, now int64) bool {
	oldest := oldestUnpinned(among, s.group)
	for kind := range popKinds {
		oldest = older(oldest, s.nextPinned(kind, among, now))
	}
	if oldest == nil {
		return false
	}
	oldest.Parked.Remove(oldest)
	oldest.wokenBy = s
	s.woken++
	oldest.wake()
	return true
}

// passOffer passes on the wake-up that a scheduler has given to a pop.
func (d *Dispatcher) passOffer(w *Waiter) {
	s := w.wokenBy
	if s == nil {
		return
	}
	s.woken--
	w.wokenBy = nil
	if !w.Filling {
		d.offer(s, d.engine.Now())
	} else if s.woken < s.Claimable(d.engine.Now()) {
		s.wakeOldest(w.passesTo, d.engine.Now())
	}
}
