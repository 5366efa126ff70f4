package delivery

import (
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
		if !s.wakeOldest(false, now) {
			return
		}
	}
	if s.woken == 0 && s.Next(false, now) != nil {
		s.wakeOldest(true, now)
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

// wakeOldest wakes the oldest pop that could claim something, and reports whether there is one. With
// onlyAutoAck it considers those that need no place.
func (s *scheduled) wakeOldest(onlyAutoAck bool, now int64) bool {
	first := (*WaitList).first
	if onlyAutoAck {
		first = (*WaitList).firstAutoAck
	}
	oldest := first(&Of(s.group).Waiters)
	for _, l := range Of(s.group).labels {
		oldest = older(oldest, first(&OfLabel(l).Waiters))
	}
	s.pinned = slices.DeleteFunc(s.pinned, func(pw pinnedWait) bool {
		if len(pw.list.Waiters) == 0 || !s.Has(pw.partition) {
			pw.list.listedIn = nil
			return true
		}
		if w := first(pw.list); w != nil && older(oldest, w) == w && s.Allowance(pw.partition, nil, !w.AutoAck, now) > 0 {
			oldest = w
		}
		return false
	})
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
}

// passOffer ends the wake-up that a scheduler has given to a pop. A pop that waits for its batch to fill does
// not pass it on, or two such pops would wake each other without end.
func (d *Dispatcher) passOffer(w *Waiter) {
	if s := w.wokenBy; s != nil {
		w.wokenBy = nil
		s.woken--
		if !w.Filling {
			d.offer(s, d.Now())
		}
	}
}
