package delivery

import (
	"cmp"
	"slices"

	"queend/internal/engine"
	"queend/internal/state"
	"queend/sched"
)

// Waiter is a request that may wait for messages. It keeps one arrival number for its whole life,
// so a pop that was woken in vain keeps its place in the order.
type Waiter struct {
	arrival uint64
	Signal  chan struct{} // receives when the request should try again; nil if OnWake is set
	OnWake  func()        // called under the lock instead of Signal (see broker.CommitBatch)
	due     int64         // its deadline
	armed   bool          // a timer is set for the deadline
	Expired bool          // the deadline has passed
	Parked  *WaitList     // the list that it waits in, or nil
	Worker  *Worker       // who waits; nil for a fetch
	// WokenFor is the partition that the pop was woken for. If the pop ends without claiming it,
	// PassWake must wake another.
	WokenFor   *state.Partition
	WokenGroup *state.Group
	wokenBy    *scheduled // the same under a flow policy; see offer
	AutoAck    bool       // the pop takes no lease
	Filling    bool       // the pop waits for its batch to fill

	// Room is how many partitions the pop can claim. While it is on its way, no other pop is woken for that many.
	Room     int
	comesFor *state.Group
}

// comingPop is the pop of a whole queue that was last woken for a group, until it has made its attempt.
type comingPop struct {
	waiter  *Waiter
	further []*state.Partition // for which no other pop was woken
	room    int                // for so many of those
}

// passesTo reports whether w may pass a wake-up on to another pop. Among pops that wait for their batches to
// fill, it only goes to younger ones, because they would otherwise wake each other without end.
func (w *Waiter) passesTo(other *Waiter) bool {
	return !w.Filling || !other.Filling || other.arrival > w.arrival
}

// WaitList holds parked pops in the order of their arrival.
type WaitList struct {
	Waiters []*Waiter
	onEmpty func() // called when the last one leaves; may be nil

	// For pinned pops, the scheduler that watches their partition, or nil. A pool has a partition for each priority.
	listedIn [popKinds][state.MaxPriority + 1]*scheduled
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

func (l *WaitList) cleanUpIfEmpty() {
	if len(l.Waiters) == 0 && l.onEmpty != nil {
		l.onEmpty()
	}
}

// firstWhere returns the oldest waiter that passes a test, or nil.
func (l *WaitList) firstWhere(keep func(*Waiter) bool) *Waiter {
	if l == nil {
		return nil
	}
	if i := slices.IndexFunc(l.Waiters, keep); i >= 0 {
		return l.Waiters[i]
	}
	return nil
}

// older returns the waiter that arrived first. Either may be nil.
func older(a, b *Waiter) *Waiter {
	if a == nil || b != nil && b.arrival < a.arrival {
		return b
	}
	return a
}

// NewWaiter registers a request that may wait until due on its own goroutine.
func (d *Dispatcher) NewWaiter(due int64) *Waiter {
	w := d.AddWaiter(due)
	w.Signal = make(chan struct{}, 1)
	return w
}

// AddWaiter is NewWaiter without a Signal. The caller sets OnWake.
func (d *Dispatcher) AddWaiter(due int64) *Waiter {
	d.arrivals++
	w := &Waiter{arrival: d.arrivals, due: due}
	d.waiters[w.arrival] = w
	return w
}

// waiterGrain is the granularity of deadlines. Most waits end early with a message, but their
// timers still fire, and a thousand pops a second must not wake the timer loop a thousand times.
const waiterGrain = 8 * state.Millisecond

// ArmWaiter sets the timer for a waiter's deadline. Most pops are served at once and need none.
func (d *Dispatcher) ArmWaiter(w *Waiter) {
	if !w.armed {
		w.armed = true
		d.engine.Wheel.Schedule((w.due+waiterGrain-1)/waiterGrain*waiterGrain,
			sched.Key{Kind: d.deadlineTimer, A: w.arrival})
	}
}

// WakeAt wakes a waiter at a time before its deadline.
func (d *Dispatcher) WakeAt(w *Waiter, due int64) {
	d.engine.Wheel.Schedule(due, sched.Key{Kind: d.wakeTimer, A: w.arrival})
}

func (d *Dispatcher) onWaiterTimer(_ int64, k sched.Key) {
	if w := d.waiters[k.A]; w != nil {
		w.Expired = w.Expired || k.Kind == d.deadlineTimer
		w.wake()
	}
}

// wake makes a waiter try again. Waking it twice is harmless.
func (w *Waiter) wake() {
	if w.OnWake != nil {
		w.OnWake()
		return
	}
	engine.Notify(w.Signal)
}

// WaiterFor returns the oldest parked pop that may claim p, or nil. Pops of the queue, of the
// partition and of a label share one order.
func WaiterFor(g *state.Group, p *state.Partition) *Waiter { return waiterAmong(anyPop, g, p) }

func anyPop(*Waiter) bool { return true }

// waiterAmong is WaiterFor among some pops.
func waiterAmong(among func(*Waiter) bool, g *state.Group, p *state.Partition) *Waiter {
	return older(oldestUnpinned(among, g), Of(g).Pinned[p.Name].firstWhere(among))
}

// oldestUnpinned returns the oldest of some pops that may claim any partition for a group, or nil.
func oldestUnpinned(among func(*Waiter) bool, g *state.Group) *Waiter {
	oldest := Of(g).Waiters.firstWhere(among)
	for _, l := range Of(g).labels {
		oldest = older(oldest, OfLabel(l).Waiters.firstWhere(among))
	}
	return oldest
}

// wakeFor wakes the oldest of some pops that may claim p for g.
func (d *Dispatcher) wakeFor(among func(*Waiter) bool, g *state.Group, p *state.Partition) {
	oldest := waiterAmong(among, g, p)
	if oldest == nil || d.Paused(g) {
		return
	}
	p = d.state.Partitions.Keep(p)
	if own := Of(g); oldest.Parked == &own.Waiters && !oldest.Filling {
		switch c := &own.coming; {
		case c.waiter == nil && oldest.comesFor == nil:
			c.waiter, c.room, oldest.comesFor = oldest, oldest.Room-1, g
		case len(c.further) < c.room:
			c.further = append(c.further, p)
			return
		}
	}
	oldest.Parked.Remove(oldest)
	oldest.WokenFor, oldest.WokenGroup = p, g
	oldest.wake()
}

// RemoveWaiter ends a waiter, and passes on a wake-up that it did not use.
func (d *Dispatcher) RemoveWaiter(w *Waiter) {
	if w.Parked != nil {
		w.Parked.Remove(w)
	}
	delete(d.waiters, w.arrival)
	w.Filling = false
	d.PassWake(w)
}

// PassWake wakes the next pop for the partition that w was woken for, if it is still ready.
func (d *Dispatcher) PassWake(w *Waiter) {
	d.passOffer(w)
	d.PassFurther(w)
	p, g := w.WokenFor, w.WokenGroup
	w.WokenFor, w.WokenGroup = nil, nil
	d.passPartition(w, g, p)
}

// PassFurther wakes other pops for the further partitions that w, which may be nil, has not taken in its attempt.
func (d *Dispatcher) PassFurther(w *Waiter) {
	if w == nil || w.comesFor == nil {
		return
	}
	g := w.comesFor
	Of(g).coming.room = 0 // they seem to fill whole batches, so each gets a pop
	for _, p := range Of(g).coming.further {
		d.passPartition(w, g, p)
	}
	w.comesFor, Of(g).coming = nil, comingPop{}
}

func (d *Dispatcher) passPartition(w *Waiter, g *state.Group, p *state.Partition) {
	if p == nil || !p.Listed || !Of(g).Ready.has(p.ID) {
		return
	}
	// The ready queue may be stale, and two pops would then wake each other forever.
	if status, _ := d.ReadinessOf(p, g, d.engine.Now()); status == Ready {
		d.wakeFor(w.passesTo, g, p)
	}
}

// StopWaiting ends every long poll, and keeps new ones from waiting, because the broker is about
// to close.
func (d *Dispatcher) StopWaiting() {
	d.engine.Locked(func() {
		d.Closing = true
		for _, w := range d.waiters {
			w.Expired = true
			w.wake()
		}
	})
}

// PinnedWaiters returns the list of pops that wait for one partition, which need not exist yet.
// The caller must add a pop, because the list is deleted only when its last pop leaves.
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
