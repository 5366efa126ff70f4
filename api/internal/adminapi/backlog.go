package adminapi

import (
	"context"
	"math"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/inspect"
)

var _ = Routes.Add("GET /api/v1/backlog", httpx.ReadOnly, httpx.Filtered, httpx.Answer("backlog", backlog),
	httpx.Strict, httpx.Params("queue contains sort")+httpx.PageParams)

func backlog(ctx context.Context, r *httpx.Request) (*wire.BacklogPage, error) {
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
	totals := wire.BacklogTotals{
		Queues: report.Matched, BacklogFigures: flowOf(&report.Totals), NeedAttention: report.NeedAttention,
		Unmeasured: report.Unmeasured,
	}
	page := wire.BacklogPage{
		Now: httpx.InstantOf(r.Clock(), report.Now), Matched: report.Matched, PopMaintenance: report.PopMaintenance,
		PushMaintenance: report.PushMaintenance, Totals: totals,
		Queues: make([]wire.QueueBacklog, len(report.Queues)), MemoryWarning: report.MemoryWarning,
	}
	for i, row := range report.Queues {
		page.Queues[i] = queueBacklogOf(r.Clock(), row)
	}
	return &page, nil
}

func queueBacklogOf(clock broker.Clock, q *inspect.QueueBacklog) wire.QueueBacklog {
	row := wire.QueueBacklog{
		Queue: q.Queue, Status: q.Status.String(), Retained: q.Retained, BacklogFigures: flowOf(&q.Flow),
		MeasuredAt: orNull(httpx.InstantOf(clock, q.Measured)), Groups: make([]wire.GroupBacklog, len(q.Groups)),
		RemovedUnconsumed: make([]wire.QueueLoss, len(q.Losses)),
	}
	for i, l := range q.Losses {
		row.RemovedUnconsumed[i] = wire.QueueLoss{
			Group: orNull(l.Group), Reason: string(l.Reason), Messages: l.Messages,
			LastAt: httpx.InstantOf(clock, l.Last),
		}
	}
	for i, g := range q.Groups {
		row.Groups[i] = wire.GroupBacklog{
			Group: g.Group, Status: g.Status.String(), Lag: g.Lag, OldestAgeSeconds: ageOf(g.Lag, g.OldestAge),
			Leased: g.Leased, Blocked: g.Blocked, DeadLetters: g.DeadLetters, Waiting: g.Waiting, Paused: g.Paused,
			PausedUntil: orNull(httpx.InstantOf(clock, g.PausedUntil)), Where: g.Where, Jobs: wire.JobCounts(g.Jobs),
		}
	}
	return row
}

// longestDrain is a year, in seconds. A backlog that would take longer is not shrinking: its rates
// differ only by rounding.
const longestDrain = 365 * 24 * 3600

func flowOf(f *inspect.Flow) wire.BacklogFigures {
	out := wire.BacklogFigures{
		Partitions: f.Partitions, Backlog: f.Backlog, OldestAgeSeconds: ageOf(f.Backlog, f.OldestAge),
		DeadLetters: f.DeadLetters, StoredBytes: f.StoredBytes, Offloaded: f.OffloadedBytes, Pushed: f.Pushed,
		Consumed: f.Consumed, PushRate: wire.Rounded(f.PushPerSecond), ConsumeRate: wire.Rounded(f.ConsumePerSecond),
	}
	if f.DrainSeconds <= longestDrain {
		out.Drain = new(int64(math.Ceil(f.DrainSeconds)))
	}
	return out
}
