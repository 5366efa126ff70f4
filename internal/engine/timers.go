package engine

import (
	"time"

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

// Schedule puts an entry on the wheel and sees to it that its driver wakes in time.
func (e *Engine) Schedule(due int64, k sched.Key) {
	e.Wheel.Add(due, k)
	if due < e.nextTimer {
		e.nextTimer = due
		e.wakeTimerLoop()
	}
}

func (e *Engine) wakeTimerLoop() {
	select {
	case e.timerSignal <- struct{}{}:
	default:
	}
}

// Tick carries out what is due and returns the instant, in microseconds, at
// which there can be more.
func (e *Engine) Tick() (next int64) {
	e.Locked(func() {
		sweeping, indexing := e.advanceSweeps(), e.State.AdvanceIndex()
		if next = e.fireDue(); sweeping || indexing {
			next = e.Now()
		}
	})
	return next
}

// fireDue is Tick under the lock.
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

// CatchUp carries out what is due if the wheel's driver has not come to it
// yet: after a stop of the process a pop may be there before it.
func (e *Engine) CatchUp() {
	if e.Now() >= e.nextTimer {
		e.fireDue()
	}
}

// timerLoop drives the wheel with real timers until the broker closes.
func (e *Engine) timerLoop() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-e.quit:
			return
		case <-e.timerSignal:
		case <-timer.C:
		}
		wait := e.Tick()
		e.Locked(func() { wait -= e.Now() })
		// What is due in thousands of years does not fit into a Duration.
		wait = min(max(wait, 0), state.Day)
		timer.Reset(time.Duration(wait) * time.Microsecond)
	}
}
