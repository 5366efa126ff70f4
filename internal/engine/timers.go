package engine

import (
	"queend/internal/state"
	"queend/sched"
)

// Wheel calls the handlers of the deadlines that have passed. The state lock guards it.
type Wheel struct {
	engine *Engine
	Signal chan struct{} // wakes the timer loop

	Pending  *sched.Wheel
	handlers []func(now int64, k sched.Key) // of each kind of timer, at index kind-1
	next     int64                          // the timer loop wakes at this time or earlier
}

// Start creates the timing wheel. It must follow recovery, which sets the clock.
func (w *Wheel) Start() { w.Pending = sched.New(w.engine.Now()) }

// Register adds a kind of timer, and returns the Kind for its keys. fire runs under
// the state lock. Timers cannot be cancelled, so fire must check that its key still matters.
func (w *Wheel) Register(fire func(now int64, k sched.Key)) (kind uint8) {
	w.handlers = append(w.handlers, fire)
	return uint8(len(w.handlers))
}

// Schedule sets a timer, and wakes the timer loop if it would sleep past it.
func (w *Wheel) Schedule(due int64, k sched.Key) {
	w.Pending.Add(due, k)
	if due < w.next {
		w.next = due
		w.wake()
	}
}

func (w *Wheel) wake() { Notify(w.Signal) }

// Tick fires the timers that are due, and advances sweeps and deferred indexing. It returns the
// time at which it should run again.
func (w *Wheel) Tick(job TaskKind) (next int64) {
	w.engine.LockedFor(job, func() {
		sweeping, indexing := w.engine.Sweeps.advanceAll(), w.engine.State.AdvanceIndex()
		next = w.fireDue()
		if sweeping || indexing {
			next = w.engine.Now()
		}
	})
	return next
}

// fireDue fires the timers that are due, and returns the time of the next.
func (w *Wheel) fireDue() (next int64) {
	now := w.engine.Now()
	w.Pending.Due(now, func(_ int64, k sched.Key) { w.handlers[k.Kind-1](now, k) })
	next, ok := w.Pending.Next()
	if !ok {
		next = now + state.Hour
	}
	w.next = next
	return next
}

// CatchUp fires overdue timers without waiting for the timer loop. After the process was
// suspended, a pop may otherwise run first and miss an expired lease.
func (e *Engine) CatchUp() {
	if e.Now() >= e.Wheel.next {
		e.Wheel.fireDue()
	}
}

// TickTask is Tick as a round of the timer loop. It returns the time until the next.
func (w *Wheel) TickTask() (wait int64) {
	wait = w.Tick(TaskWheel)
	w.engine.LockedFor(TaskWheel, func() { wait -= w.engine.Now() })
	if wait > 0 && w.engine.Following() {
		return state.Day // its clock moves only in Follow, which fires the timers itself
	}
	return min(max(wait, 0), state.Day) // a timer thousands of years away would overflow a Duration
}
