package broker

import (
	"slices"

	"queend"
)

// trafficRecorder counts requests and messages. Apart from meters, the state lock guards it.
type trafficRecorder struct {
	*engine

	meters       meters
	unsaved      []*queue // queues with counts that are not in the history yet
	completeFrom int64    // memory has every minute from this time on
}

// newTrafficRecorder returns a trafficRecorder.
func newTrafficRecorder(e *engine) *trafficRecorder {
	return &trafficRecorder{engine: e}
}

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

// recordTraffic counts traffic of a queue.
func (r *trafficRecorder) recordTraffic(q *queue, now int64, t *Traffic) {
	if q.isInternal() {
		return
	}
	d := trafficOf(q)
	minute := now - now%Minute
	bucketAt(&d.minutes, minute, minutesKept).Add(t)
	if r.cfg.HistoryDays <= 0 {
		return
	}
	if len(d.unsaved) == 0 {
		r.unsaved = append(r.unsaved, q)
	}
	bucketAt(&d.unsaved, minute, minutesKept).Add(t)
}

// notePush counts n messages that a record brought.
func (r *trafficRecorder) notePush(p *partition, n int) {
	if p.ordinal < 0 {
		return
	}
	t := Traffic{PushMessages: int64(n)}
	q := trafficOf(p.queue)
	if q.lastPushRecord != p.lastPush {
		q.lastPushRecord = p.lastPush
		t.PushRequests = 1
	}
	r.recordTraffic(p.queue, p.lastPush, &t)
}

// notePartition counts a partition that comes or goes.
func (r *trafficRecorder) notePartition(p *partition, t Traffic) {
	if p.ordinal >= 0 {
		r.recordTraffic(p.queue, r.now(), &t)
	}
}

// noteRemoved counts messages that retention has removed, for the rule with
// the shortest limit of those the queue has.
func (r *trafficRecorder) noteRemoved(p *partition, from queend.Offset) {
	if p.ordinal < 0 {
		return
	}
	n := int64(p.start - from)
	o := &p.queue.options
	l := retentionLimits(o)
	switch {
	case l.completed > 0 && (l.any == 0 || l.completed < l.any):
		r.recordTraffic(p.queue, r.now(), &Traffic{CompletedMessages: n})
	case l.any == o.MaxWaitTimeSeconds*Second:
		r.recordTraffic(p.queue, r.now(), &Traffic{EvictedMessages: n})
	default:
		r.recordTraffic(p.queue, r.now(), &Traffic{RetentionMessages: n})
	}
}

// takeUnsaved takes out what was counted before a time and is not written.
func (r *trafficRecorder) takeUnsaved(until int64) (points []queuePoint) {
	r.unsaved = slices.DeleteFunc(r.unsaved, func(q *queue) bool {
		d := trafficOf(q)
		n := 0
		for n < len(d.unsaved) && d.unsaved[n].At < until {
			if r.state.queues[q.id] == q {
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
func (r *trafficRecorder) memoryStart() int64 {
	if r.cfg.HistoryDays <= 0 {
		return beforeAll
	}
	now := r.now()
	return max(r.completeFrom, now-now%Minute-minutesKept*Minute)
}

// rateSpan is what rates are averaged over.
const rateSpan = 5 * Minute

// rates are the messages per second pushed to and consumed from a queue over
// the last five minutes.
func (r *trafficRecorder) rates(q *queue) (ingested, processed float64) {
	span := rateSpan // and the rest of the minute it begins in
	r.locked(func() {
		from := r.now() - rateSpan
		span += from % Minute
		for _, p := range since(trafficOf(q).minutes, from-from%Minute) {
			ingested += float64(p.PushMessages)
			processed += float64(p.AckSuccess + p.AutoAcked)
		}
	})
	return ingested / seconds(span), processed / seconds(span)
}
