package adminapi

import (
	"context"
	"strconv"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/inspect"
	"queend/internal/store"
)

// FiveCounts is admin.Counts without "failed".
type FiveCounts struct {
	Total      int64 `json:"total"`
	Pending    int64 `json:"pending"`
	Processing int64 `json:"processing"`
	Completed  int64 `json:"completed"`
	DeadLetter int64 `json:"deadLetter"`
}

func fiveCountsOf(c inspect.MessageCounts) FiveCounts {
	return FiveCounts{c.Total, c.Pending, c.Processing, c.Completed, c.DeadLetter}
}

// statusQueuesRow is a queue in GET /api/v1/status/queues.
type statusQueuesRow struct {
	ID         string       `json:"id"`
	Name       string       `json:"name"`
	Namespace  string       `json:"namespace"`
	Task       string       `json:"task"`
	Created    wire.Instant `json:"createdAt"`
	Partitions int          `json:"partitions"`
	Messages   FiveCounts   `json:"messages"`
}

// Pagination identifies a page of a listing.
type Pagination struct {
	Limit  int `json:"limit"`
	Offset int `json:"offset"`
}

type statusQueuesPage struct {
	Queues []statusQueuesRow `json:"queues"`
	Page   Pagination        `json:"pagination"`
}

var _ = Routes.Add("GET /api/v1/status/queues", httpx.ReadOnly, httpx.Filtered, httpx.Answer("status", statusQueues),
	windowParams+httpx.PageParams)

func statusQueues(ctx context.Context, r *httpx.Request) (*statusQueuesPage, error) {
	filter := r.QueueQuery()
	limit, offset := r.Query.Page(100, 10000)
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	filter.Page = store.Page{Offset: offset, Limit: limit}
	found, err := r.Broker.Query.ListQueues(ctx, filter)
	if err != nil {
		return nil, err
	}
	rows := make([]statusQueuesRow, len(found))
	for i := range found {
		q := &found[i]
		rows[i] = statusQueuesRow{q.ID.String(), q.Name, q.Namespace, q.Task, httpx.InstantOf(r.Clock(), q.Created), q.Partitions, fiveCountsOf(q.Counts)}
	}
	return &statusQueuesPage{rows, Pagination{limit, offset}}, nil
}

// statusConfig has the options that a queue's status shows.
type statusConfig struct {
	LeaseTime       int64 `json:"leaseTime"`
	RetryLimit      int64 `json:"retryLimit"`
	RetryDelay      int64 `json:"retryDelay"`
	TTL             int64 `json:"ttl"`
	MaxSize         int64 `json:"maxQueueSize"`
	DeadLetterQueue bool  `json:"deadLetterQueue"`
}

// StatusQueueHead describes the queue itself.
type StatusQueueHead struct {
	ID        string       `json:"id"`
	Name      string       `json:"name"`
	Namespace string       `json:"namespace"`
	Task      string       `json:"task"`
	Priority  int64        `json:"priority"`
	Created   wire.Instant `json:"createdAt"`
	Config    statusConfig `json:"config"`
}

// StatusTotals has the counts both nested and flat, because Queen's clients differ.
type StatusTotals struct {
	Messages FiveCounts `json:"messages"`
	wire.Counts
}

var _ = Routes.Add("GET /api/v1/status/queues/:queue", httpx.ReadOnly, httpx.ByPath, httpx.Plain(queueStatus),
	httpx.Params("includePartitions:boolean")+httpx.PageParams)

func queueStatus(r *httpx.Request) {
	b, tenant, name, page := r.Broker, r.Tenant, r.Param("queue"), new(r.Query.OptionalPage())
	if !r.Query.Flag("includePartitions", true) {
		page = nil
	}
	r.Stream("status", func(ctx context.Context, o *httpx.Output) error {
		begun := false
		d, err := b.Query.ScanQueue(ctx, tenant, name, page, func(d *inspect.QueueDetail) error {
			if !begun {
				begun = true
				v := &d.Values
				o.Text(`{"queue":`)
				o.Value(StatusQueueHead{d.ID.String(), d.Name, d.Namespace, d.Task, d.Priority, httpx.InstantOf(b.Clock(), d.Created), statusConfig{
					v.LeaseTime, v.RetryLimit, v.RetryDelay, v.TTL, v.MaxSize, v.DeadLetterQueue || v.DLQAfterMaxRetries,
				}})
				o.Text(`,"partitions":[`)
			}
			return httpx.AppendEach(o, d.Partitions, httpx.WithClock(b.Clock(), appendStatusPartition))
		})
		if err != nil {
			return err
		}
		o.Text(`],"totals":`)
		o.Value(StatusTotals{fiveCountsOf(d.Counts), CountsOf(d.Counts)})
		o.Text("}")
		return nil
	})
}

func appendStatusPartition(dst []byte, clock broker.Clock, p *inspect.PartitionRow) []byte {
	dst = AppendCounts(OpenPartition(dst, clock, p), "messages", &p.Counts, false)
	dst = AppendCounts(dst, "stats", &p.Counts, true)
	dst = strconv.AppendInt(append(dst, `,"cursor":{"totalConsumed":`...), p.Consumed, 10)
	dst = append(dst, `,"batchesConsumed":0}`...)
	dst = httpx.AppendTimeOrNull(dst, "lastActivity", httpx.WallOrNil(clock, p.LastActivity), wire.LayoutMillis)
	return ClosePartition(dst, clock, p)
}
