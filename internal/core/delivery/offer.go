package delivery

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/core/flow"
	"queend/internal/core/state"
	"queend/sched"
)

// Under a flow policy a ready partition may be held, and a token or a free place may release any of them. Pops
// are therefore not woken for a partition. After every change, offer wakes as many as could claim something,
// less those that are on their way already.

// scheduled is the delivery state of a group with a flow policy.
type scheduled struct {
	*flow.Scheduler
	group   *state.Group
	woken   int          // pops that offer has woken, and that have neither ended nor parked again
	pinned  []pinnedWait // the ready partitions that pinned pops wait for, and stale entries
	armedAt int64        // the time of its timer, or state.Never
}

// pinnedWait is a partition with the pops that wait for it alone.
type pinnedWait struct {
	partition *state.Partition
	list      *WaitList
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
		d.Schedule(at, sched.Key{Kind: d.flowTimer, A: uint64(s.group.ID)})
	}
}

func (d *Dispatcher) onFlowTimer(now int64, k sched.Key) {
	g := d.State.Groups[queend.GroupID(k.A)]
	if g == nil || Of(g).scheduled == nil || now < Of(g).scheduled.armedAt {
		return
	}
	s := Of(g).scheduled
	s.armedAt = state.Never
	s.Advance(now)
	d.offer(s, now)
}

func anyPop(*Waiter) bool         { return true }
func needsNoPlace(w *Waiter) bool { return w.AutoAck }
func isNotFilling(w *Waiter) bool { return !w.Filling }

// wakeOldest wakes the oldest of some pops that could claim something, and reports whether there is one.
func (s *scheduled) wakeOldest(among func(*Waiter) bool, now int64) bool {
	oldest := Of(s.group).Waiters.firstWhere(among)
	for _, l := range Of(s.group).labels {
		oldest = older(oldest, OfLabel(l).Waiters.firstWhere(among))
	}
	s.prunePinned()
	for _, pw := range s.pinned {
		w := pw.list.firstWhere(among)
		if w != nil && older(oldest, w) == w && s.Allowance(pw.partition, nil, !w.AutoAck, now) > 0 {
			oldest = w
		}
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

// WatchPinned lets the pops that wait for one partition be woken when no limit holds it any more.
func WatchPinned(p *state.Partition, g *state.Group) {
	s := Of(g).scheduled
	if s == nil || !s.Has(p) {
		return
	}
	if list := Of(g).Pinned[p.Name]; list != nil && list.listedIn != s {
		list.listedIn, s.pinned = s, append(s.pinned, pinnedWait{p, list})
	}
	if len(s.pinned) > 2*len(Of(g).Pinned) { // while everything is held, nothing else prunes it
		s.prunePinned()
	}
}

// prunePinned drops the stale entries of pinned.
func (s *scheduled) prunePinned() {
	s.pinned = slices.DeleteFunc(s.pinned, func(pw pinnedWait) bool {
		stale := len(pw.list.Waiters) == 0 || !s.Has(pw.partition)
		if stale {
			pw.list.listedIn = nil
		}
		return stale
	})
}

// passOffer passes on the wake-up that a scheduler has given to a pop. One that waits for its batch to fill passes
// it to no other such pop, because the two would wake each other without end. It makes up for that when it ends.
func (d *Dispatcher) passOffer(w *Waiter) {
	s := cmp.Or(w.wokenBy, w.withheld)
	if s == nil {
		return
	}
	if w.wokenBy != nil {
		s.woken--
	}
	w.wokenBy, w.withheld = nil, nil
	if !w.Filling {
		d.offer(s, d.Now())
		return
	}
	w.withheld = s
	if s.woken < s.Claimable(d.Now()) {
		s.wakeOldest(isNotFilling, d.Now())
	}
}
