package broker

import (
	"time"

	"queend/sched"
)

// startWheel creates the timing wheel. It must follow recovery, which sets the clock.
func (e *engine) startWheel() { e.wheel = sched.New(e.now()) }

// registerTimer adds a kind of timer, and returns the Kind for its keys. fire runs under
// the state lock. Timers cannot be cancelled, so fire must check that its key still matters.
func (e *engine) registerTimer(fire func(now int64, k sched.Key)) (kind uint8) {
	e.timers = append(e.timers, fire)
	return uint8(len(e.timers))
}

// schedule puts an entry on the wheel and sees to it that its driver wakes in time.
func (e *engine) schedule(due int64, k sched.Key) {
	e.wheel.Add(due, k)
	if due < e.nextTimer {
		e.nextTimer = due
		e.wakeTimerLoop()
	}
}

func (e *engine) wakeTimerLoop() {
	select {
	case e.timerSignal <- struct{}{}:
	default:
	}
}

// Tick carries out what is due and returns the instant, in microseconds, at
// which there can be more.
func (e *engine) Tick() (next int64) {
	e.locked(func() {
		sweeping, indexing := e.advanceSweeps(), e.state.advanceIndex()
		if next = e.fireDue(); sweeping || indexing {
			next = e.now()
		}
	})
	return next
}

// fireDue is Tick under the lock.
func (e *engine) fireDue() (next int64) {
	now := e.now()
	e.wheel.Due(now, func(_ int64, k sched.Key) { e.timers[k.Kind-1](now, k) })
	next, ok := e.wheel.Next()
	if !ok {
		next = now + Hour
	}
	e.nextTimer = next
	return next
}

// catchUp carries out what is due if the wheel's driver has not come to it
// yet: after a stop of the process a pop may be there before it.
func (e *engine) catchUp() {
	if e.now() >= e.nextTimer {
		e.fireDue()
	}
}

// timerLoop drives the wheel with real timers until the broker closes.
func (e *engine) timerLoop() {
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
		e.locked(func() { wait -= e.now() })
		// What is due in thousands of years does not fit into a Duration.
		wait = min(max(wait, 0), Day)
		timer.Reset(time.Duration(wait) * time.Microsecond)
	}
}
