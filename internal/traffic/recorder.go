package traffic

import (
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Recorder counts requests and messages. Apart from meters, the state lock guards it.
type Recorder struct {
	*engine.Engine

	Meters       Meters
	Unsaved      []*state.Queue // queues with counts that are not in the history yet
	CompleteFrom int64          // memory has every minute from this time on
}

// New returns a Recorder.
func New(e *engine.Engine) *Recorder {
	return &Recorder{Engine: e}
}

// MinutesKept is how many minutes in which something happened a queue
// remembers at least; longer ones ago are in the history.
const MinutesKept = 120

// Queue is what a queue remembers of its traffic.
type Queue struct {
	Minutes        []TrafficPoint // rising
	unsaved        []TrafficPoint // rising; not in the history yet
	lastPushRecord int64          // of the last record counted as a push request
}

// Of returns the counters of a queue.
func Of(q *state.Queue) *Queue {
	if q.Local == nil {
		q.Local = new(Queue)
	}
	return q.Local.(*Queue)
}

// Record counts traffic of a queue.
func (r *Recorder) Record(q *state.Queue, now int64, t *Traffic) {
	if q.IsInternal() {
		return
	}
	d := Of(q)
	minute := now - now%state.Minute
	BucketAt(&d.Minutes, minute, MinutesKept).Add(t)
	if r.Config.HistoryDays <= 0 {
		return
	}
	if len(d.unsaved) == 0 {
		r.Unsaved = append(r.Unsaved, q)
	}
	BucketAt(&d.unsaved, minute, MinutesKept).Add(t)
}

// NotePush counts n messages that a record brought.
func (r *Recorder) NotePush(p *state.Partition, n int) {
	if p.Ordinal < 0 {
		return
	}
	t := Traffic{PushMessages: int64(n)}
	q := Of(p.Queue)
	if q.lastPushRecord != p.LastPush {
		q.lastPushRecord = p.LastPush
		t.PushRequests = 1
	}
	r.Record(p.Queue, p.LastPush, &t)
}

// NotePartition counts a partition that comes or goes.
func (r *Recorder) NotePartition(p *state.Partition, t Traffic) {
	if p.Ordinal >= 0 {
		r.Record(p.Queue, r.Now(), &t)
	}
}

// NoteRemoved counts messages that retention has removed, for the rule with
// the shortest limit of those the queue has.
func (r *Recorder) NoteRemoved(p *state.Partition, from queend.Offset) {
	if p.Ordinal < 0 {
		return
	}
	n := int64(p.Start - from)
	o := &p.Queue.Options
	l := state.RetentionOf(o)
	switch {
	case l.Completed > 0 && (l.Any == 0 || l.Completed < l.Any):
		r.Record(p.Queue, r.Now(), &Traffic{CompletedMessages: n})
	case l.Any == o.MaxWaitTimeSeconds*state.Second:
		r.Record(p.Queue, r.Now(), &Traffic{EvictedMessages: n})
	default:
		r.Record(p.Queue, r.Now(), &Traffic{RetentionMessages: n})
	}
}

// TakeUnsaved takes out what was counted before a time and is not written.
func (r *Recorder) TakeUnsaved(until int64) (points []QueuePoint) {
	r.Unsaved = slices.DeleteFunc(r.Unsaved, func(q *state.Queue) bool {
		d := Of(q)
		n := 0
		for n < len(d.unsaved) && d.unsaved[n].At < until {
			if r.State.Queues[q.ID] == q {
				points = append(points, QueuePoint{q.ID, d.unsaved[n]})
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

// MemoryStart is from when on memory has every minute, microseconds. The caller
// holds the lock.
func (r *Recorder) MemoryStart() int64 {
	if r.Config.HistoryDays <= 0 {
		return state.BeforeAll
	}
	now := r.Now()
	return max(r.CompleteFrom, now-now%state.Minute-MinutesKept*state.Minute)
}

// rateSpan is what rates are averaged over.
const rateSpan = 5 * state.Minute

// Rates are the messages per second pushed to and consumed from a queue over
// the last five minutes.
func (r *Recorder) Rates(q *state.Queue) (ingested, processed float64) {
	span := rateSpan // and the rest of the minute it begins in
	r.Locked(func() {
		from := r.Now() - rateSpan
		span += from % state.Minute
		for _, p := range Since(Of(q).Minutes, from-from%state.Minute) {
			ingested += float64(p.PushMessages)
			processed += float64(p.AckSuccess + p.AutoAcked)
		}
	})
	return ingested / state.Seconds(span), processed / state.Seconds(span)
}
