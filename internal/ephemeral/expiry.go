package ephemeral

import (
	"queend/internal/engine"
	"queend/internal/state"
)

// TickTask is Tick as a round of the background job. It returns the time until the next.
func (svc *Service) TickTask() (wait int64) { return min(svc.Tick()-svc.now(), state.Second) }

// Tick ends the waits, leases, messages and queues whose time is up. It returns the value of Config.Now at which it
// is next due, or state.Never.
func (svc *Service) Tick() (next int64) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	for now := svc.now(); ; {
		p, parked := svc.deadlines.Min()
		q, set := svc.alarms.Min()
		switch {
		case parked && p.wakeAt <= now:
			svc.wake(p)
			svc.yield(1)
		case set && q.alarm <= now:
			svc.yield(1 + svc.ring(q, now))
		default:
			svc.nextTick = state.Never
			if parked {
				svc.nextTick = p.wakeAt
			}
			if set {
				svc.nextTick = min(svc.nextTick, q.alarm)
			}
			svc.reportShrink()
			return svc.nextTick
		}
	}
}

// tickBy makes sure that Tick runs at a time or earlier.
func (svc *Service) tickBy(at int64) {
	if at < svc.nextTick {
		svc.nextTick = at
		engine.Notify(svc.Signal)
	}
}

func alarmsFirst(a, b *queue) bool { return a.alarm < b.alarm || a.alarm == b.alarm && a.id < b.id }

// setAlarm never postpones an alarm, because one that rings early costs less than moving it at every request.
func (svc *Service) setAlarm(q *queue) {
	due := min(svc.endOf(q), q.oldestExpires())
	if q.deliveries != nil {
		if _, at, found := q.deliveries.firstDue(); found {
			due = min(due, at)
		}
	}
	if due < q.alarm {
		svc.alarms.Delete(q)
		q.alarm = due
		svc.alarms.Set(q)
		svc.tickBy(due)
	}
}

// ring handles the alarm of a queue, and returns the number of steps that it took.
func (svc *Service) ring(q *queue, now int64) (steps int) {
	svc.alarms.Delete(q)
	q.alarm = state.Never
	if svc.endOf(q) <= now {
		svc.remove(q)
		return 0
	}
	steps = svc.expire(q, now)
	svc.changed(q)
	return steps
}

// endOf returns when a queue is removed unless it is used before (E16).
func (svc *Service) endOf(q *queue) int64 {
	end := int64(state.Never)
	if seconds := svc.limits.ImplicitTTLSeconds; seconds > 0 && !q.declared && q.polls == 0 {
		end = q.usedAt + seconds*state.Second
	}
	if seconds := svc.limits.ImplicitIdleSeconds; seconds > 0 && q.isIdle() {
		end = min(end, q.usedAt+seconds*state.Second)
	}
	return end
}

func (q *queue) oldestExpires() int64 {
	if q.options.TTLSeconds == 0 || q.length() == 0 {
		return state.Never
	}
	return q.oldest().pushedAt + q.options.TTLSeconds*state.Second
}

// upToDate returns a queue that has no message that is too old, or nil, and the time. It may release the lock.
func (svc *Service) upToDate(key string) (q *queue, now int64) {
	for ; ; svc.yield(messagesPerHold) {
		q, _ = svc.queues.Get(key)
		if now = svc.now(); q == nil {
			return nil, now
		}
		svc.expire(q, now)
		svc.changed(q)
		if q.oldestExpires() > now {
			return q, now
		}
	}
}

// expire drops the messages that are too old (E11), and then ends the leases that have run out (E7). It leaves the
// rest of many to its next call or to the alarm. It returns the number of its steps.
func (svc *Service) expire(q *queue, now int64) (steps int) {
	for ; q.oldestExpires() <= now; steps++ {
		if steps == messagesPerHold {
			return steps
		}
		q.remove(q.oldest())
		q.drops.TTL++
		svc.totals.Drops.TTL++
	}
	for most := steps + stepsPerHold; steps < most && q.deliveries != nil; steps++ {
		switch d, due, found := q.deliveries.firstDue(); {
		case !found || due > now:
			return steps
		case d.message.gone():
			q.removeDelivery(d)
		default:
			svc.fail(q, d)
		}
	}
	return steps
}
