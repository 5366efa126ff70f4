package broker

import (
	"time"

	"queend/sched"
)

// startWheel creates the timing wheel. It must follow recovery, which sets the clock.
func (b *Broker) startWheel() { b.wheel = sched.New(b.now()) }

// registerTimer adds a kind of timer, and returns the Kind for its keys. fire runs under
// the state lock. Timers cannot be cancelled, so fire must check that its key still matters.
func (b *Broker) registerTimer(fire func(now int64, k sched.Key)) (kind uint8) {
	b.timers = append(b.timers, fire)
	return uint8(len(b.timers))
}

// schedule puts an entry on the wheel and sees to it that its driver wakes in time.
func (b *Broker) schedule(due int64, k sched.Key) {
	b.wheel.Add(due, k)
	if due < b.nextTimer {
		b.nextTimer = due
		b.wakeTimerLoop()
	}
}

func (b *Broker) wakeTimerLoop() {
	select {
	case b.timerSignal <- struct{}{}:
	default:
	}
}

// Tick carries out what is due and returns the instant, in microseconds, at
// which there can be more.
func (b *Broker) Tick() (next int64) {
	b.locked(func() {
		sweeping, indexing := b.advanceSweeps(), b.state.advanceIndex()
		if next = b.fireDue(); sweeping || indexing {
			next = b.now()
		}
	})
	return next
}

// fireDue is Tick under the lock.
func (b *Broker) fireDue() (next int64) {
	now := b.now()
	b.wheel.Due(now, func(_ int64, k sched.Key) { b.timers[k.Kind-1](now, k) })
	next, ok := b.wheel.Next()
	if !ok {
		next = now + Hour
	}
	b.nextTimer = next
	return next
}

// catchUp carries out what is due if the wheel's driver has not come to it
// yet: after a stop of the process a pop may be there before it.
func (b *Broker) catchUp() {
	if b.now() >= b.nextTimer {
		b.fireDue()
	}
}

// timerLoop drives the wheel with real timers until the broker closes.
func (b *Broker) timerLoop() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-b.quit:
			return
		case <-b.timerSignal:
		case <-timer.C:
		}
		wait := b.Tick()
		b.locked(func() { wait -= b.now() })
		// What is due in thousands of years does not fit into a Duration.
		wait = min(max(wait, 0), Day)
		timer.Reset(time.Duration(wait) * time.Microsecond)
	}
}
