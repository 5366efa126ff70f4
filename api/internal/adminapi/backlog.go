package adminapi

import (
	"context"
	"math"

	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/inspect"
)

type backlogPage struct {
	Now             httpx.Instant  `json:"now"`
	Matched         int            `json:"matched"`
	PopMaintenance  bool           `json:"popMaintenance"`
	PushMaintenance bool           `json:"pushMaintenance"`
	MemoryWarning   string         `json:"memoryWarning,omitempty"`
	Totals          backlogTotals  `json:"totals"`
	Queues          []queueBacklog `json:"queues"`
}

// flow has the figures that a queue and the totals share.
type flow struct {
	Partitions  int           `json:"partitions"`
	Backlog     int64         `json:"backlog"`
	OldestAge   *int64        `json:"oldestAgeSeconds"`
	DeadLetters int           `json:"deadLetters"`
	StoredBytes int64         `json:"storedBytes"`
	Offloaded   int64         `json:"offloadedBytes,omitempty"`
	Pushed      int64         `json:"pushed"`
	Consumed    int64         `json:"consumed"`
	PushRate    httpx.Rounded `json:"pushPerSecond"`
	ConsumeRate httpx.Rounded `json:"consumePerSecond"`
	Drain       *int64        `json:"drainSeconds"`
}

type backlogTotals struct {
	Queues int `json:"queues"`
	flow
	NeedAttention int `json:"needAttention"`
}

type queueBacklog struct {
	Queue    string `json:"queue"`
	Status   string `json:"status" enum:"blocked no_worker paused behind no_group flowing idle"`
	Retained int64  `json:"retained"`
	flow
	Measured *httpx.Instant `json:"measuredAt"`
	Groups   []groupBacklog `json:"groups"`
	Losses   []queueLoss    `json:"removedUnconsumed"`
}

type queueLoss struct {
	Group    *string       `json:"consumerGroup"`
	Reason   string        `json:"reason" enum:"retentionSeconds maxWaitTimeSeconds dropOldest deadLetterRetentionSeconds"`
	Messages int64         `json:"messages"`
	Last     httpx.Instant `json:"lastAt"`
}

type groupBacklog struct {
	Group       string         `json:"consumerGroup"`
	Status      string         `json:"status" enum:"blocked no_worker paused behind flowing idle"`
	Lag         int64          `json:"lag"`
	OldestAge   *int64         `json:"oldestAgeSeconds"`
	Leased      int            `json:"leasedPartitions"`
	Blocked     int            `json:"blockedPartitions"`
	DeadLetters int            `json:"deadLetters"`
	Waiting     int            `json:"waiting"`
	Paused      bool           `json:"paused"`
	PausedUntil *httpx.Instant `json:"pausedUntil"`
	Where       string         `json:"where,omitempty"`
	Jobs        jobCounts      `json:"jobs,omitzero"`
}

var _ = Routes.Add("GET /api/v1/backlog", httpx.ReadOnly, httpx.Filtered, httpx.Answer("backlog", backlog),
	httpx.Strict, httpx.Params("queue contains sort")+httpx.PageParams)

func backlog(ctx context.Context, r *httpx.Request) (*backlogPage, error) {
	q := &r.Query
	query := inspect.BacklogQuery{
		Tenant: r.Tenant, Queue: q.Optional("queue"), Contains: q.Text("contains", ""),
		Sort: inspect.BacklogOrder(q.OneOf("sort", "", "worst", "name", "backlog", "age", "deadLetters")),
	}
	query.Limit, query.Offset = q.Page(50, 1000)
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	report, err := r.Broker.Inspect.Backlog(ctx, query)
	if err != nil {
		return nil, err
	}
	page := backlogPage{
		Now: httpx.InstantOf(r.Clock(), report.Now), Matched: report.Matched, PopMaintenance: report.PopMaintenance, PushMaintenance: report.PushMaintenance,
		Totals: backlogTotals{report.Matched, flowOf(&report.Totals), report.NeedAttention}, Queues: make([]queueBacklog, len(report.Queues)),
		MemoryWarning: report.MemoryWarning,
	}
	for i, row := range report.Queues {
		page.Queues[i] = queueBacklogOf(r.Clock(), row)
	}
	return &page, nil
}

func queueBacklogOf(clock broker.Clock, q *inspect.QueueBacklog) queueBacklog {
	row := queueBacklog{
		q.Queue, q.Status.String(), q.Retained, flowOf(&q.Flow), orNull(httpx.InstantOf(clock, q.Measured)),
		make([]groupBacklog, len(q.Groups)), make([]queueLoss, len(q.Losses)),
	}
	for i, l := range q.Losses {
		row.Losses[i] = queueLoss{orNull(l.Group), string(l.Reason), l.Messages, httpx.InstantOf(clock, l.Last)}
	}
	for i, g := range q.Groups {
		row.Groups[i] = groupBacklog{
			Group: g.Group, Status: g.Status.String(), Lag: g.Lag, OldestAge: ageOf(g.Lag, g.OldestAge), Leased: g.Leased, Blocked: g.Blocked,
			DeadLetters: g.DeadLetters, Waiting: g.Waiting, Paused: g.Paused, PausedUntil: orNull(httpx.InstantOf(clock, g.PausedUntil)),
			Where: g.Where, Jobs: jobCounts(g.Jobs),
		}
	}
	return row
}

// longestDrain is a year, in seconds. A backlog that would take longer is not shrinking: its rates
// differ only by rounding.
const longestDrain = 365 * 24 * 3600

func flowOf(f *inspect.Flow) flow {
	out := flow{
		Partitions: f.Partitions, Backlog: f.Backlog, OldestAge: ageOf(f.Backlog, f.OldestAge), DeadLetters: f.DeadLetters, StoredBytes: f.StoredBytes,
		Offloaded: f.OffloadedBytes,
		Pushed:    f.Pushed, Consumed: f.Consumed, PushRate: httpx.Rounded(f.PushPerSecond), ConsumeRate: httpx.Rounded(f.ConsumePerSecond),
	}
	if f.DrainSeconds <= longestDrain {
		out.Drain = new(int64(math.Ceil(f.DrainSeconds)))
	}
	return out
}
