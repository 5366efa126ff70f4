package engine

import (
	"queend/internal/state"
	"queend/sched"
)

// StartWheel creates the timing wheel. It must follow recovery, which sets the clock.
func (e *Engine) StartWheel() { e.Wheel = sched.New(e.Now()) }

// RegisterTimer adds a kind of timer, and returns the Kind for its keys. fire runs under
// the state lock. Timers cannot be cancelled, so fire must check that its key still matters.
func (e *Engine) RegisterTimer(fire func(now int64, k sched.Key)) (kind uint8) {
	e.timers = append(e.timers, fire)
	return uint8(len(e.timers))
}

// Schedule sets a timer, and wakes the timer loop if it would sleep past it.
func (e *Engine) Schedule(due int64, k sched.Key) {
	e.Wheel.Add(due, k)
	if due < e.nextTimer {
		e.nextTimer = due
		e.wakeTimerLoop()
	}
}

func (e *Engine) wakeTimerLoop() { Notify(e.TimerSignal) }

// Tick fires the timers that are due, and advances sweeps and deferred indexing. It returns the
// time at which it should run again.
func (e *Engine) Tick(job TaskKind) (next int64) {
	e.LockedFor(job, func() {
		sweeping, indexing := e.advanceSweeps(), e.State.AdvanceIndex()
		next = e.fireDue()
		if sweeping || indexing {
			next = e.Now()
		}
	})
	return next
}

// fireDue fires the timers that are due, and returns the time of the next.
func (e *Engine) fireDue() (next int64) {
	now := e.Now()
	e.Wheel.Due(now, func(_ int64, k sched.Key) { e.timers[k.Kind-1](now, k) })
	next, ok := e.Wheel.Next()
	if !ok {
		next = now + state.Hour
	}
	e.nextTimer = next
	return next
}

// CatchUp fires overdue timers without waiting for the timer loop. After the process was
// suspended, a pop may otherwise run first and miss an expired lease.
func (e *Engine) CatchUp() {
	if e.Now() >= e.nextTimer {
		e.fireDue()
	}
}

// TickTask is Tick as a round of the timer loop. It returns the time until the next.
func (e *Engine) TickTask() (wait int64) {
	wait = e.Tick(TaskWheel)
	e.LockedFor(TaskWheel, func() { wait -= e.Now() })
	if wait > 0 && e.Following() {
		return state.Day // its clock moves only in Follow, which fires the timers itself
	}
	return min(max(wait, 0), state.Day) // a timer thousands of years away would overflow a Duration
}
