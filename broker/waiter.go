package broker

import (
	"cmp"
	"slices"

	"queend/sched"
)

// waiter is a parked pop. One pop has one waiter and one arrival number for
// its whole life: a pop that was woken and got nothing keeps its place.
type waiter struct {
	arrival uint64
	signal  chan struct{} // one token; told when woken or timed out; nil with look
	onWake  func()        // called instead, under the lock; see Turn.Pop
	due     int64         // microseconds: its time is over
	armed   bool          // the wheel knows due
	expired bool          // the wheel says its time is over
	parked  *waitList     // where it waits, nil while it runs
	// wokenFor is the partition it was woken for: until it claims that partition
	// it must pass the wake on when it leaves.
	wokenFor   *partition
	wokenGroup *group
}

// waitList holds parked pops in the order of their arrival.
type waitList struct {
	waiters []*waiter
	onEmpty func() // called when the last one left; may be nil
}

func byArrival(w *waiter, arrival uint64) int { return cmp.Compare(w.arrival, arrival) }

func (l *waitList) add(w *waiter) {
	i, _ := slices.BinarySearchFunc(l.waiters, w.arrival, byArrival)
	l.waiters = slices.Insert(l.waiters, i, w)
	w.parked = l
}

func (l *waitList) remove(w *waiter) {
	if i, found := slices.BinarySearchFunc(l.waiters, w.arrival, byArrival); found {
		l.waiters = slices.Delete(l.waiters, i, i+1)
	}
	w.parked = nil
	l.cleanUpIfEmpty()
}

// cleanUpIfEmpty lets go of what an empty list holds.
func (l *waitList) cleanUpIfEmpty() {
	if len(l.waiters) == 0 && l.onEmpty != nil {
		l.onEmpty()
	}
}

// first returns the oldest waiter, nil when nobody waits.
func (l *waitList) first() *waiter {
	if l == nil || len(l.waiters) == 0 {
		return nil
	}
	return l.waiters[0]
}

// newWaiter registers a pop that may have to wait until due.
func (d *dispatcher) newWaiter(due int64) *waiter {
	w := d.addWaiter(due)
	w.signal = make(chan struct{}, 1)
	return w
}

func (d *dispatcher) addWaiter(due int64) *waiter {
	d.arrivals++
	w := &waiter{arrival: d.arrivals, due: due}
	d.waiters[w.arrival] = w
	return w
}

// waiterGrain is the distance of the instants at which waits end. Most waits end with
// a message, and what the wheel has of them is looked at all the same: a thousand pops
// a second must not wake its driver a thousand times.
const waiterGrain = 8 * Millisecond

// armWaiter has the wheel end a wait in time. Most pops are served at once
// and never come to it.
func (d *dispatcher) armWaiter(w *waiter) {
	if !w.armed {
		w.armed = true
		d.schedule((w.due+waiterGrain-1)/waiterGrain*waiterGrain, sched.Key{Kind: d.deadlineTimer, A: w.arrival})
	}
}

// wakeAt wakes a waiter at a time before its deadline.
func (d *dispatcher) wakeAt(w *waiter, due int64) {
	d.schedule(due, sched.Key{Kind: d.wakeTimer, A: w.arrival})
}

func (d *dispatcher) onWaiterTimer(_ int64, k sched.Key) {
	if w := d.waiters[k.A]; w != nil {
		w.expired = w.expired || k.Kind == d.deadlineTimer
		w.wake()
	}
}

// wake tells a waiter to look again. It is safe to tell it twice.
func (w *waiter) wake() {
	if w.onWake != nil {
		w.onWake()
		return
	}
	select {
	case w.signal <- struct{}{}:
	default:
	}
}

// waiterFor returns the oldest parked pop that may claim p, nil when there is none:
// those on the queue, on the partition and on a label that covers the queue share one
// order.
func waiterFor(g *group, p *partition) *waiter {
	oldest := deliveryOf(g).waiters.first()
	consider := func(w *waiter) {
		if w != nil && (oldest == nil || w.arrival < oldest.arrival) {
			oldest = w
		}
	}
	consider(deliveryOf(g).pinned[p.name].first())
	for _, l := range deliveryOf(g).labels {
		consider(labelDeliveryOf(l).waiters.first())
	}
	return oldest
}

// wakeFor wakes the oldest pop that may claim p for g.
func (d *dispatcher) wakeFor(g *group, p *partition) {
	oldest := waiterFor(g, p)
	if oldest == nil {
		return
	}
	oldest.parked.remove(oldest)
	oldest.wokenFor, oldest.wokenGroup = p, g
	oldest.wake()
}

// removeWaiter ends a waiter: it waits no more, and a wake it did not use goes on.
func (d *dispatcher) removeWaiter(w *waiter) {
	if w.parked != nil {
		w.parked.remove(w)
	}
	delete(d.waiters, w.arrival)
	d.passWake(w)
}

// passWake hands the wake of a waiter to the next one, if what it was woken
// for is still there to be claimed.
func (d *dispatcher) passWake(w *waiter) {
	p, g := w.wokenFor, w.wokenGroup
	w.wokenFor, w.wokenGroup = nil, nil
	if p == nil || p.ordinal < 0 || !deliveryOf(g).ready.has(p) {
		return
	}
	// The ring may be out of date: two pops would then wake each other for ever.
	if status, _ := d.readinessOf(p, g, d.now()); status == partitionReady {
		d.wakeFor(g, p)
	}
}

// StopWaiting answers every parked pop at once and lets none park any more:
// the broker is about to close.
func (d *dispatcher) StopWaiting() {
	d.locked(func() {
		d.closing = true
		for _, w := range d.waiters {
			w.expired = true
			w.wake()
		}
	})
}

// pinnedWaiters returns the line of pops that want one partition, by its name: it
// need not exist yet. The caller adds a pop to it; it is gone with its last one.
func pinnedWaiters(g *group, name string) *waitList {
	list := deliveryOf(g).pinned[name]
	if list == nil {
		list = &waitList{onEmpty: func() { delete(deliveryOf(g).pinned, name) }}
		if deliveryOf(g).pinned == nil {
			deliveryOf(g).pinned = map[string]*waitList{}
		}
		deliveryOf(g).pinned[name] = list
	}
	return list
}

func (d *dispatcher) wakeAll(l *waitList) {
	for _, w := range l.waiters {
		w.parked = nil
		w.wake()
	}
	l.waiters = nil
	l.cleanUpIfEmpty()
}

// countParked counts the pops that wait for messages of the group's queue.
func countParked(g *group) int {
	n := len(deliveryOf(g).waiters.waiters)
	for _, list := range deliveryOf(g).pinned {
		n += len(list.waiters)
	}
	return n
}
