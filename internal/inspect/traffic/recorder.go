package traffic

import (
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Recorder counts traffic by queue and minute. The state lock guards all but Meters.
type Recorder struct {
	engine *engine.Engine
	state  *state.State

	Meters       Meters
	Unsaved      []*state.Queue // queues with counts that are not in the history yet
	CompleteFrom int64          // memory has every minute from this time on
}

func New(e *engine.Engine) *Recorder {
	return &Recorder{engine: e, state: e.State}
}

// MinutesKept is the least number of active minutes that a queue keeps in memory.
const MinutesKept = 120

// Queue is the recent traffic of one queue.
type Queue struct {
	Minutes        []TrafficPoint // in time order
	unsaved        []TrafficPoint // not in the history yet
	lastPushRecord int64          // timestamp of the last record counted as a push request

	Pushed, Consumed Tally
	work             *Work // nil before its first delivery

	Changes    uint64 // counts the calls of NoteChange
	NextSample int64  // the backlog is not sampled again before this time
	sampled    uint64 // Changes at the last sample
	backlog    int64  // the last sampled backlog plus one, or 0 without a sample
	measured   uint64 // Changes at the last measurement for a report
	reported   int64  // the backlog of that measurement plus one, or 0 without one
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
	if q.IsInternal() || !r.engine.Plans() { // a follower counts nothing; a new leader loads the history
		return
	}
	minute := now - now%state.Minute
	d := Of(q)
	d.Pushed.Add(now, t.PushMessages)
	d.Consumed.Add(now, t.AckSuccess+t.AutoAcked)
	BucketAt(&d.Minutes, minute, MinutesKept).Add(t)
	if unsaved := r.unsavedAt(q, minute); unsaved != nil {
		unsaved.Add(t)
	}
}

// unsavedAt returns the bucket of a minute that the history will get, or nil if none is kept.
func (r *Recorder) unsavedAt(q *state.Queue, minute int64) *TrafficPoint {
	if r.engine.Config.HistoryDays <= 0 {
		return nil
	}
	d := Of(q)
	if len(d.unsaved) == 0 {
		r.Unsaved = append(r.Unsaved, q)
	}
	return BucketAt(&d.unsaved, minute, MinutesKept)
}

// NotePush counts n pushed messages, and one request per record.
func (r *Recorder) NotePush(p *state.Partition, n int) {
	if !p.Listed {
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

// NotePartition counts a created or deleted partition.
func (r *Recorder) NotePartition(p *state.Partition, t Traffic) {
	if p.Listed {
		r.Record(p.Queue, r.engine.Now(), &t)
	}
}

// NoteRemoved counts removed messages under the queue's shortest retention rule.
func (r *Recorder) NoteRemoved(p *state.Partition, from queend.Offset) {
	if !p.Listed {
		return
	}
	n := int64(p.Start - from)
	o := &p.Queue.Options
	l := state.RetentionOf(o)
	switch {
	case l.Completed > 0 && (l.Any == 0 || l.Completed < l.Any):
		r.Record(p.Queue, r.engine.Now(), &Traffic{CompletedMessages: n})
	case l.Any == o.MaxWaitTimeSeconds*state.Second:
		r.Record(p.Queue, r.engine.Now(), &Traffic{EvictedMessages: n})
	default:
		r.Record(p.Queue, r.engine.Now(), &Traffic{RetentionMessages: n})
	}
}

// TakeUnsaved removes and returns the unsaved points before until.
func (r *Recorder) TakeUnsaved(until int64) (points []QueuePoint) {
	r.Unsaved = slices.DeleteFunc(r.Unsaved, func(q *state.Queue) bool {
		d := Of(q)
		n := 0
		for n < len(d.unsaved) && d.unsaved[n].At < until {
			if r.state.Queues[q.ID] == q {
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

// MemoryStart returns the time from which memory has every minute. The caller holds the lock.
func (r *Recorder) MemoryStart() int64 {
	if r.engine.Config.HistoryDays <= 0 {
		return state.BeforeAll
	}
	now := r.engine.Now()
	return max(r.CompleteFrom, now-now%state.Minute-MinutesKept*state.Minute)
}

const rateSpan = 5 * state.Minute

// Rates returns a queue's pushed and consumed messages per second over rateSpan.
func (r *Recorder) Rates(q *state.Queue) (ingested, processed float64) {
	span := rateSpan // extended back to a whole minute
	r.engine.Locked(func() {
		from := r.engine.Now() - rateSpan
		span += from % state.Minute
		for _, p := range Since(Of(q).Minutes, from-from%state.Minute) {
			ingested += float64(p.PushMessages)
			processed += float64(p.AckSuccess + p.AutoAcked)
		}
	})
	return ingested / state.Seconds(span), processed / state.Seconds(span)
}
