package adminapi

import (
	"context"
	"fmt"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/state"
)

type backlogHistoryPage struct {
	BucketSeconds int64          `json:"bucketSeconds"`
	Points        []backlogPoint `json:"points"`
}

type backlogPoint struct {
	Time        wire.Instant `json:"time"`
	PushRate    wire.Rounded `json:"pushPerSecond"`
	ConsumeRate wire.Rounded `json:"consumePerSecond"`
	FailedRate  wire.Rounded `json:"failedPerSecond"`
	Backlog     *int64       `json:"backlog"`
}

// maxHistoryDays bounds the period, because every bucket of it has a point.
const maxHistoryDays = 1000

var _ = Routes.Add("GET /api/v1/backlog/history", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("history", backlogHistory), httpx.Strict, httpx.Params("queue from:time to:time"))

func backlogHistory(ctx context.Context, r *httpx.Request) (*backlogHistoryPage, error) {
	w := readWindow(r, state.Hour)
	now := w.now
	if w.from > w.to || w.to-w.from > maxHistoryDays*state.Day {
		r.Query.Reject("from", fmt.Sprintf("after to, or more than %d days before it", maxHistoryDays))
	}
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	w.to = min(w.to, now) + 1 // a bucket that begins at this very moment is included
	sum := historySum{start: w.start(), step: w.step(), running: w.to > now-now%state.Minute}
	sum.buckets = make([]historyBucket, max(w.to-sum.start+sum.step-1, 0)/sum.step)
	if err := scanTraffic(ctx, r, &w, sum.add); err != nil {
		return nil, err
	}
	if queue := r.Query.Optional("queue"); queue != nil && sum.queues == 0 {
		text := fmt.Sprintf("queue %.411q does not exist", *queue)
		return nil, &engine.Refusal{Code: engine.CodeNotFound, Text: text}
	}
	// The history has whole minutes, so the counts reach to the end of the last one, or to now.
	end := min((w.to+state.Minute-1)/state.Minute*state.Minute, now)
	return &backlogHistoryPage{sum.step / state.Second, sum.points(&w, end)}, nil
}

// historySum adds up the history of queues.
type historySum struct {
	start, step int64
	running     bool // the last bucket has the current minute
	buckets     []historyBucket
	queues      int
}

// historyBucket has the change of the backlog instead of its size, so that a queue costs nothing in
// the buckets in which it was quiet.
type historyBucket struct {
	pushed, consumed, failed int64
	change                   int64
	known                    bool // the backlog of some queue is known from here on
}

func (s *historySum) add(q *inspect.QueueSeries) {
	s.queues++
	if len(s.buckets) == 0 {
		return
	}
	var backlog int64
	note := func(b *historyBucket, messages *int64) {
		if messages != nil {
			b.change += *messages - backlog
			b.known, backlog = true, *messages
		}
	}
	note(&s.buckets[0], q.BacklogBefore)
	for i := range q.Points {
		p := &q.Points[i]
		b := &s.buckets[max(p.At-s.start, 0)/s.step]
		b.pushed += p.PushMessages
		b.consumed += consumed(&p.Traffic)
		b.failed += p.AckFailed
		note(b, backlogOf(p))
	}
	if s.running {
		note(&s.buckets[len(s.buckets)-1], q.LatestBacklog)
	}
}

// points returns a point for each bucket. end is the time up to which the last one has counts.
func (s *historySum) points(w *window, end int64) []backlogPoint {
	points := make([]backlogPoint, len(s.buckets))
	backlog, known := int64(0), s.queues == 0
	for i, b := range s.buckets {
		at := s.start + int64(i)*s.step
		seconds := wire.Rounded(max(min(s.step, end-at), state.Second)) / wire.Rounded(state.Second)
		points[i] = backlogPoint{
			Time: wire.Instant(w.bucketAt(at)), PushRate: wire.Rounded(b.pushed) / seconds,
			ConsumeRate: wire.Rounded(b.consumed) / seconds, FailedRate: wire.Rounded(b.failed) / seconds,
		}
		backlog, known = backlog+b.change, known || b.known
		if known {
			points[i].Backlog = new(backlog)
		}
	}
	return points
}
