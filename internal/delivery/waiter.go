package delivery

import (
	"cmp"
	"slices"

	"queend/internal/state"
	"queend/sched"
)

// Waiter is a parked pop. One pop has one waiter and one arrival number for
// its whole life: a pop that was woken and got nothing keeps its place.
type Waiter struct {
	arrival uint64
	Signal  chan struct{} // one token; told when woken or timed out; nil with look
	OnWake  func()        // called instead, under the lock; see Turn.Pop
	due     int64         // microseconds: its time is over
	armed   bool          // the wheel knows due
	Expired bool          // the wheel says its time is over
	Parked  *WaitList     // where it waits, nil while it runs
	// WokenFor is the partition it was woken for: until it claims that partition
	// it must pass the wake on when it leaves.
	WokenFor   *state.Partition
	WokenGroup *state.Group
}

// WaitList holds parked pops in the order of their arrival.
type WaitList struct {
	Waiters []*Waiter
	onEmpty func() // called when the last one left; may be nil
}

func byArrival(w *Waiter, arrival uint64) int { return cmp.Compare(w.arrival, arrival) }

func (l *WaitList) Add(w *Waiter) {
	i, _ := slices.BinarySearchFunc(l.Waiters, w.arrival, byArrival)
	l.Waiters = slices.Insert(l.Waiters, i, w)
	w.Parked = l
}

func (l *WaitList) Remove(w *Waiter) {
	if i, found := slices.BinarySearchFunc(l.Waiters, w.arrival, byArrival); found {
		l.Waiters = slices.Delete(l.Waiters, i, i+1)
	}
	w.Parked = nil
	l.cleanUpIfEmpty()
}

// cleanUpIfEmpty lets go of what an empty list holds.
func (l *WaitList) cleanUpIfEmpty() {
	if len(l.Waiters) == 0 && l.onEmpty != nil {
		l.onEmpty()
	}
}

// first returns the oldest waiter, nil when nobody waits.
func (l *WaitList) first() *Waiter {
	if l == nil || len(l.Waiters) == 0 {
		return nil
	}
	return l.Waiters[0]
}

// NewWaiter registers a pop that may have to wait until due.
func (d *Dispatcher) NewWaiter(due int64) *Waiter {
	w := d.AddWaiter(due)
	w.Signal = make(chan struct{}, 1)
	return w
}

func (d *Dispatcher) AddWaiter(due int64) *Waiter {
	d.arrivals++
	w := &Waiter{arrival: d.arrivals, due: due}
	d.waiters[w.arrival] = w
	return w
}

// waiterGrain is the distance of the instants at which waits end. Most waits end with
// a message, and what the wheel has of them is looked at all the same: a thousand pops
// a second must not wake its driver a thousand times.
const waiterGrain = 8 * state.Millisecond

// ArmWaiter has the wheel end a wait in time. Most pops are served at once
// and never come to it.
func (d *Dispatcher) ArmWaiter(w *Waiter) {
	if !w.armed {
		w.armed = true
		d.Schedule((w.due+waiterGrain-1)/waiterGrain*waiterGrain, sched.Key{Kind: d.deadlineTimer, A: w.arrival})
	}
}

// WakeAt wakes a waiter at a time before its deadline.
func (d *Dispatcher) WakeAt(w *Waiter, due int64) {
	d.Schedule(due, sched.Key{Kind: d.wakeTimer, A: w.arrival})
}

func (d *Dispatcher) onWaiterTimer(_ int64, k sched.Key) {
	if w := d.waiters[k.A]; w != nil {
		w.Expired = w.Expired || k.Kind == d.deadlineTimer
		w.wake()
	}
}

// wake tells a waiter to look again. It is safe to tell it twice.
func (w *Waiter) wake() {
	if w.OnWake != nil {
		w.OnWake()
		return
	}
	select {
	case w.Signal <- struct{}{}:
	default:
	}
}

// WaiterFor returns the oldest parked pop that may claim p, nil when there is none:
// those on the queue, on the partition and on a label that covers the queue share one
// order.
func WaiterFor(g *state.Group, p *state.Partition) *Waiter {
	oldest := Of(g).Waiters.first()
	consider := func(w *Waiter) {
		if w != nil && (oldest == nil || w.arrival < oldest.arrival) {
			oldest = w
		}
	}
	consider(Of(g).Pinned[p.Name].first())
	for _, l := range Of(g).labels {
		consider(OfLabel(l).Waiters.first())
	}
	return oldest
}

// wakeFor wakes the oldest pop that may claim p for g.
func (d *Dispatcher) wakeFor(g *state.Group, p *state.Partition) {
	oldest := WaiterFor(g, p)
	if oldest == nil {
		return
	}
	oldest.Parked.Remove(oldest)
	oldest.WokenFor, oldest.WokenGroup = p, g
	oldest.wake()
}

// RemoveWaiter ends a waiter: it waits no more, and a wake it did not use goes on.
func (d *Dispatcher) RemoveWaiter(w *Waiter) {
	if w.Parked != nil {
		w.Parked.Remove(w)
	}
	delete(d.waiters, w.arrival)
	d.PassWake(w)
}

// PassWake hands the wake of a waiter to the next one, if what it was woken
// for is still there to be claimed.
func (d *Dispatcher) PassWake(w *Waiter) {
	p, g := w.WokenFor, w.WokenGroup
	w.WokenFor, w.WokenGroup = nil, nil
	if p == nil || p.Ordinal < 0 || !Of(g).Ready.has(p) {
		return
	}
	// The ring may be out of date: two pops would then wake each other for ever.
	if status, _ := d.ReadinessOf(p, g, d.Now()); status == Ready {
		d.wakeFor(g, p)
	}
}

// StopWaiting answers every parked pop at once and lets none park any more:
// the broker is about to close.
func (d *Dispatcher) StopWaiting() {
	d.Locked(func() {
		d.Closing = true
		for _, w := range d.waiters {
			w.Expired = true
			w.wake()
		}
	})
}

// PinnedWaiters returns the line of pops that want one partition, by its name: it
// need not exist yet. The caller adds a pop to it; it is gone with its last one.
func PinnedWaiters(g *state.Group, name string) *WaitList {
	list := Of(g).Pinned[name]
	if list == nil {
		list = &WaitList{onEmpty: func() { delete(Of(g).Pinned, name) }}
		if Of(g).Pinned == nil {
			Of(g).Pinned = map[string]*WaitList{}
		}
		Of(g).Pinned[name] = list
	}
	return list
}

func (d *Dispatcher) wakeAll(l *WaitList) {
	for _, w := range l.Waiters {
		w.Parked = nil
		w.wake()
	}
	l.Waiters = nil
	l.cleanUpIfEmpty()
}

// CountParked counts the pops that wait for messages of the group's queue.
func CountParked(g *state.Group) int {
	n := len(Of(g).Waiters.Waiters)
	for _, list := range Of(g).Pinned {
		n += len(list.Waiters)
	}
	return n
}
