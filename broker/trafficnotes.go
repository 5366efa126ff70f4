package broker

import (
	"slices"

	"queend"
)

// minutesKept is how many minutes in which something happened a queue
// remembers at least; longer ones ago are in the history.
const minutesKept = 120

// queueTraffic is what a queue remembers of its traffic.
type queueTraffic struct {
	minutes        []TrafficPoint // rising
	unsaved        []TrafficPoint // rising; not in the history yet
	lastPushRecord int64          // of the last record counted as a push request
}

// trafficOf returns the counters of a queue.
func trafficOf(q *queue) *queueTraffic {
	if q.local == nil {
		q.local = new(queueTraffic)
	}
	return q.local.(*queueTraffic)
}

// history is what of the traffic is not written yet; under the broker's lock.
type history struct {
	busy []*queue // those with something unsaved
	from int64    // minutes from here on are complete in memory, microseconds
}

// recordTraffic counts traffic of a queue.
func (b *Broker) recordTraffic(q *queue, now int64, t *Traffic) {
	if q.isInternal() {
		return
	}
	d := trafficOf(q)
	minute := now - now%Minute
	bucketAt(&d.minutes, minute, minutesKept).Add(t)
	if b.cfg.HistoryDays <= 0 {
		return
	}
	if len(d.unsaved) == 0 {
		b.history.busy = append(b.history.busy, q)
	}
	bucketAt(&d.unsaved, minute, minutesKept).Add(t)
}

// notePush counts n messages that a record brought.
func (b *Broker) notePush(p *partition, n int) {
	if p.ordinal < 0 {
		return
	}
	t := Traffic{PushMessages: int64(n)}
	q := trafficOf(p.queue)
	if q.lastPushRecord != p.lastPush {
		q.lastPushRecord = p.lastPush
		t.PushRequests = 1
	}
	b.recordTraffic(p.queue, p.lastPush, &t)
}

// notePartition counts a partition that comes or goes.
func (b *Broker) notePartition(p *partition, t Traffic) {
	if p.ordinal >= 0 {
		b.recordTraffic(p.queue, b.now(), &t)
	}
}

// noteRemoved counts messages that retention has removed, for the rule with
// the shortest limit of those the queue has.
func (b *Broker) noteRemoved(p *partition, from queend.Offset) {
	if p.ordinal < 0 {
		return
	}
	n := int64(p.start - from)
	o := &p.queue.options
	l := retentionLimits(o)
	switch {
	case l.completed > 0 && (l.any == 0 || l.completed < l.any):
		b.recordTraffic(p.queue, b.now(), &Traffic{CompletedMessages: n})
	case l.any == o.MaxWaitTimeSeconds*Second:
		b.recordTraffic(p.queue, b.now(), &Traffic{EvictedMessages: n})
	default:
		b.recordTraffic(p.queue, b.now(), &Traffic{RetentionMessages: n})
	}
}

// takeUnsaved takes out what was counted before a time and is not written.
func (b *Broker) takeUnsaved(until int64) (points []queuePoint) {
	b.history.busy = slices.DeleteFunc(b.history.busy, func(q *queue) bool {
		d := trafficOf(q)
		n := 0
		for n < len(d.unsaved) && d.unsaved[n].At < until {
			if b.state.queues[q.id] == q {
				points = append(points, queuePoint{q.id, d.unsaved[n]})
			}
			n++
		}
		if d.unsaved = d.unsaved[n:]; len(d.unsaved) > 0 {
			return false
		}
		d.unsaved = nil
		return true
	})
	return points
}

// memoryStart is from when on memory has every minute, microseconds. The caller
// holds the lock.
func (b *Broker) memoryStart() int64 {
	if b.cfg.HistoryDays <= 0 {
		return beforeAll
	}
	now := b.now()
	return max(b.history.from, now-now%Minute-minutesKept*Minute)
}

// rateSpan is what rates are averaged over.
const rateSpan = 5 * Minute

// rates are the messages per second pushed to and consumed from a queue over
// the last five minutes.
func (b *Broker) rates(q *queue) (ingested, processed float64) {
	span := rateSpan // and the rest of the minute it begins in
	b.locked(func() {
		from := b.now() - rateSpan
		span += from % Minute
		for _, p := range since(trafficOf(q).minutes, from-from%Minute) {
			ingested += float64(p.PushMessages)
			processed += float64(p.AckSuccess + p.AutoAcked)
		}
	})
	return ingested / seconds(span), processed / seconds(span)
}
