package broker

import (
	"time"

	"queend/sched"
)

// The kinds of entries on the timing wheel.
const (
	_              uint8 = iota
	timerReadiness       // A ord of a partition, B group: look whether it is ready now
	timerDeadline        // A arrival: the time of a parked pop is over
	timerRetention       // A partition: messages may be past their retention
	timerCleanup         // A partition: may have been idle for long enough (R94)
	timerWake            // A arrival: a pop has waited long enough for its batch to fill (R52), or under maintenance (R121)
)

// schedule puts an entry on the wheel and sees to it that its driver wakes in time.
func (b *Broker) schedule(due int64, k sched.Key) {
	b.wheel.Add(due, k)
	if due < b.delivery.nextTimer {
		b.delivery.nextTimer = due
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
		sweeping, indexing := b.advanceSweeps(), b.advanceIndex()
		if next = b.fireDue(); sweeping || indexing {
			next = b.now()
		}
	})
	return next
}

// fireDue is Tick under the lock.
func (b *Broker) fireDue() (next int64) {
	now := b.now()
	b.wheel.Due(now, func(due int64, k sched.Key) { b.fire(now, due, k) })
	next, ok := b.wheel.Next()
	if !ok {
		next = now + Hour
	}
	b.delivery.nextTimer = next
	return next
}

// catchUp carries out what is due if the wheel's driver has not come to it
// yet: after a stop of the process a pop may be there before it.
func (b *Broker) catchUp() {
	if b.now() >= b.delivery.nextTimer {
		b.fireDue()
	}
}

// timerLoop drives the wheel with real timers until the broker closes.
func (b *Broker) timerLoop() {
	defer b.done.Done()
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

// advanceIndex does one step of the indexing that was put off, and reports whether any is left.
func (b *Broker) advanceIndex() (more bool) {
	d := &b.delivery
	if len(d.unindexed) == 0 {
		return false
	}
	p := d.unindexed[0]
	if b.state.indexTail(p, indexStep); p.tail.indexed() {
		d.unindexed[0], d.unindexed = nil, d.unindexed[1:]
	}
	return len(d.unindexed) > 0
}
