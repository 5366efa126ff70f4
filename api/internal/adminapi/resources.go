package adminapi

import (
	"context"
	"strconv"
	"strings"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/inspect"
	"queend/internal/state"
	"queend/internal/timer"
)

var _ = Routes.Add("GET /api/v1/resources/queues", httpx.ReadOnly, httpx.Filtered, httpx.Answer("queues", listQueues),
	httpx.Params("queue namespace task")+httpx.PageParams)

func listQueues(ctx context.Context, r *httpx.Request) (*wire.QueuesPage, error) {
	filter := r.QueueQuery()
	filter.Page = r.Query.OptionalPage()
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	found, err := r.Broker.Query.ListQueues(ctx, filter)
	if err != nil {
		return nil, err
	}
	rows := make([]wire.QueueRow, len(found))
	for i := range found {
		q := &found[i]
		rows[i] = wire.QueueRow{
			ID: q.ID.String(), Name: q.Name, Namespace: q.Namespace, Task: q.Task,
			CreatedAt: httpx.InstantOf(r.Clock(), q.Created).String(), Partitions: int64(q.Partitions),
			RetainedBytes: q.RetainedBytes,
			Segments:      wire.QueueSegments{Segments: q.Segments, Messages: q.Counts.Total},
		}
		m := &rows[i].Messages
		m.Total, m.Pending, m.Processing = q.Counts.Total, q.Counts.Pending, q.Counts.Processing
	}
	return &wire.QueuesPage{Queues: rows}, nil
}

var _ = Routes.Add("GET /api/v1/resources/queues/:queue", httpx.ReadOnly, httpx.ByPath, httpx.Plain(queueDetail),
	httpx.PageParams)

func queueDetail(r *httpx.Request) {
	b, tenant, name, page := r.Broker, r.Tenant, r.Param("queue"), r.Query.OptionalPage()
	r.Stream("queue", func(ctx context.Context, o *httpx.Output) error {
		begun := false
		d, err := b.Query.ScanQueue(ctx, tenant, name, &page, func(d *inspect.QueueDetail) error {
			if !begun {
				begun = true
				o.Open(wire.QueueDetailHead{
					ID: d.ID.String(), Name: d.Name, Namespace: d.Namespace, Task: d.Task, Annotations: d.Annotations,
					CreatedAt: httpx.InstantOf(b.Clock(), d.Created).String(), Options: appendOptions(nil, d.Options),
				})
				o.Text(`,"partitions":[`)
			}
			return httpx.AppendEach(o, d.Partitions, httpx.WithClock(b.Clock(), appendQueuePartition))
		})
		if err != nil {
			return err
		}
		o.Text("]")
		o.Close(wire.QueueDetailTotals{
			Totals: CountsOf(d.Counts), RetainedBytes: d.RetainedBytes, OffloadedBytes: d.OffloadedBytes,
			Segments: d.Segments,
		})
		return nil
	})
}

func appendQueuePartition(dst []byte, clock broker.Clock, p *inspect.PartitionRow) []byte {
	return ClosePartition(AppendCounts(OpenPartition(dst, clock, p), "stats", &p.Counts, true), clock, p)
}

var _ = Routes.Add("GET /api/v1/resources/overview", httpx.ReadOnly, httpx.Filtered, httpx.Answer("overview", overview))

func overview(ctx context.Context, r *httpx.Request) (*wire.OverviewPage, error) {
	o, err := r.Broker.Query.Overview(ctx, r.Tenant)
	if err != nil {
		return nil, err
	}
	return &wire.OverviewPage{
		Queues: o.Queues, Partitions: o.Partitions, Namespaces: o.Namespaces, Tasks: o.Tasks,
		Messages: CountsOf(o.Counts),
		Lag:      wire.OverviewLag{Time: distributionOf(o.TimeLag), Offset: distributionOf(o.OffsetLag)},
		Throughput: wire.OverviewRates{
			IngestedPerSecond: wire.Rounded(o.Ingested), ProcessedPerSecond: wire.Rounded(o.Processed),
		},
		At: httpx.InstantOf(r.Clock(), o.At), Age: 0,
	}, nil
}

func distributionOf(s inspect.Spread) wire.Distribution {
	return wire.Distribution{
		Avg: wire.Rounded(s.Avg), Median: wire.Rounded(s.Median), Min: wire.Rounded(s.Min), Max: wire.Rounded(s.Max),
	}
}

var _ = Routes.Add("GET /api/v1/resources/namespaces", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("namespaces", listLabels), httpx.PageParams)
var _ = Routes.Add("GET /api/v1/resources/tasks", httpx.ReadOnly, httpx.Filtered, httpx.Answer("tasks", listLabels),
	httpx.PageParams)

// listLabels lists the totals of each namespace or task.
func listLabels(ctx context.Context, r *httpx.Request) (httpx.Appended, error) {
	name, read := "namespace", r.Broker.Query.Namespaces
	if strings.HasSuffix(r.Route.Pattern, "/tasks") {
		name, read = "task", r.Broker.Query.Tasks
	}
	page := r.Query.OptionalPage()
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	rows, err := read(ctx, r.Tenant)
	if err != nil {
		return nil, err
	}
	rows = rows[min(page.Offset, len(rows)):min(page.Offset+page.Limit, len(rows))]
	return func(dst []byte) []byte {
		dst = append(httpx.AppendString(append(dst, '{'), name+"s"), ':')
		dst = httpx.AppendList(dst, len(rows), func(dst []byte, i int) []byte {
			dst = append(httpx.AppendString(append(dst, '{'), name), ':')
			dst = httpx.AppendString(dst, rows[i].Name)
			dst = httpx.AppendInt(dst, "queues", int64(rows[i].Queues))
			dst = httpx.AppendInt(dst, "partitions", int64(rows[i].Partitions))
			dst = strconv.AppendInt(append(dst, `,"messages":{"total":`...), rows[i].Counts.Total, 10)
			return append(httpx.AppendInt(dst, "pending", rows[i].Counts.Pending), "}}"...)
		})
		return append(dst, '}')
	}, nil
}

// busyPartition is one row of the ranking of partitions by pending messages.
type busyPartition struct {
	ID         string   `json:"id"`
	Queue      string   `json:"queue"`
	Partition  string   `json:"partition"`
	Pending    int64    `json:"pending"`
	Processing int64    `json:"processing"`
	Lag        *float64 `json:"lagSeconds"`
}

type busyPartitionsPage struct {
	Partitions []busyPartition `json:"partitions"`
}

// maxBusyPartitions is how far the ranking can be paged through.
const maxBusyPartitions = 100_000

var _ = Routes.Add("GET /api/v1/resources/partitions", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("partitions", busyPartitions), httpx.Bulky, httpx.Params("queue")+httpx.PageParams)

func busyPartitions(ctx context.Context, r *httpx.Request) (*busyPartitionsPage, error) {
	queue := r.Query.Optional("queue")
	limit, offset := r.Query.Page(610, 10000)
	r.Query.LimitRanking(offset+limit, maxBusyPartitions)
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	found, err := r.Broker.Query.Partitions(ctx, r.Tenant, queue, offset+limit)
	if err != nil {
		return nil, err
	}
	found = found[min(offset, len(found)):]
	rows := make([]busyPartition, len(found))
	for i, p := range found {
		rows[i] = busyPartition{p.ID.String(), p.Queue, p.Partition, p.Pending, p.Processing, nil}
		if p.Lag != nil {
			rows[i].Lag = new(float64(*p.Lag/1000) / 1000) // seconds, truncated to milliseconds
		}
	}
	return &busyPartitionsPage{rows}, nil
}

var _ = Routes.Add("DELETE /api/v1/resources/queues/:queue", httpx.AdminOnly, httpx.ByPath,
	httpx.Answer("delete", deleteQueue), httpx.Params("timers:boolean"),
	httpx.Audit{Action: "queue.delete", Details: "timersCancelled", Effect: "existed timersCancelled"})

// deleteQueue follows docs/rules/rules.md, S5.
func deleteQueue(ctx context.Context, r *httpx.Request) (*wire.QueueDeleted, error) {
	timers := r.Query.Flag("timers", false)
	if err := r.TakesOnly(); err != nil {
		return nil, err
	}
	out := wire.QueueDeleted{Queue: r.Param("queue")}
	if timers {
		thaw := r.Broker.Engine.Freeze(state.QueueKey{Tenant: r.Tenant, Name: out.Queue})
		defer thaw()
	}
	var err error
	out.QueueTimers, _, err = settleTimers(ctx, r, timers, timer.Selection{Tenant: r.Tenant, Queue: out.Queue}, "create the queue again")
	if err == nil {
		out.Existed, err = r.Broker.Admin.DeleteQueue(ctx, r.Tenant, out.Queue)
	}
	if err != nil {
		return nil, err
	}
	out.Deleted = out.Existed
	if !out.Existed && out.TimersCancelled == 0 {
		out.Message = "Queue not found, nothing was deleted"
	}
	return &out, nil
}
