package adminapi

import (
	"cmp"
	"context"
	"slices"

	"queend/api/internal/httpx"
	"queend/api/internal/metrics"
	"queend/api/wire"
	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
)

// throughput is one bucket of GET /api/v1/status.
type throughput struct {
	At           BucketTime   `json:"timestamp"`
	Ingested     int64        `json:"ingested"`
	Processed    int64        `json:"processed"`
	Popped       int64        `json:"popMessages"`
	IngestedRate wire.Rounded `json:"ingestedPerSecond"`
	DoneRate     wire.Rounded `json:"processedPerSecond"`
	PoppedRate   wire.Rounded `json:"popPerSecond"`
	wire.Lags
	AckFailed    int64 `json:"ackFailed"`
	DeadLetters  int64 `json:"dlqCount"`
	Empty        int64 `json:"popEmpty"`
	Transactions int64 `json:"transactions"`
	// Use by the process; null for buckets before its start.
	User     *wire.Rounded `json:"queenCpuUserPct"`
	System   *wire.Rounded `json:"queenCpuSysPct"`
	Resident *wire.Rounded `json:"queenRssMb"`
}

func (w *window) throughputOf(p *traffic.TrafficPoint, process []metrics.ProcessPoint) throughput {
	t := &p.Traffic
	out := throughput{
		At: w.bucketAt(p.At), Ingested: t.PushMessages, Processed: consumed(t), Popped: t.PopMessages,
		IngestedRate: w.perSecond(t.PushMessages), DoneRate: w.perSecond(consumed(t)), PoppedRate: w.perSecond(t.PopMessages),
		Lags: lagsOf(t), AckFailed: t.AckFailed, DeadLetters: t.DeadLetters, Empty: t.PopEmpty,
		Transactions: t.Transactions,
	}
	if i, found := slices.BinarySearchFunc(process, p.At, func(x metrics.ProcessPoint, at int64) int { return cmp.Compare(x.At, at) }); found {
		used := &process[i]
		out.User, out.System = new(wire.Rounded(used.User.Mean()/100)), new(wire.Rounded(used.System.Mean()/100))
		out.Resident = new(wire.Rounded(used.Resident.Mean() / (1 << 20)))
	}
	return out
}

// ByOperation holds one value for each of push, pop and ack.
type ByOperation[T any] struct {
	Push T `json:"push"`
	Pop  T `json:"pop"`
	Ack  T `json:"ack"`
}

// statusMessages has the message counts and the requests of the window.
type statusMessages struct {
	wire.Counts
	Requests   ByOperation[int64]         `json:"requests"`
	Efficiency ByOperation[*wire.Rounded] `json:"batchEfficiency"` // messages per request
}

// queueTraffic is a queue with its traffic in the window.
type queueTraffic struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace"`
	Task      string `json:"task"`
	Ingested  int64  `json:"ingested"`
	Processed int64  `json:"processed"`
	Popped    int64  `json:"popMessages"`
	Parked    int    `json:"parkedCount"`
	wire.Lags
}

func (q *queueTotal) traffic() queueTraffic {
	t := &q.total
	return queueTraffic{q.Name, q.Namespace, q.Task, t.PushMessages, consumed(t), t.PopMessages, q.Parked, lagsOf(t)}
}

// statusQueue is a queue in GET /api/v1/status.
type statusQueue struct {
	ID string `json:"id"`
	queueTraffic
	Partitions int   `json:"partitions"`
	Consumed   int64 `json:"totalConsumed"` // in the window
}

// statusLeases describes the current leases. Active is null with tenancy or a limited token.
type statusLeases struct {
	Active     *int  `json:"active"`
	Partitions int   `json:"partitionsWithLeases"`
	BatchSize  int64 `json:"totalBatchSize"`
	Acked      int64 `json:"totalAcked"`
}

// statusErrors counts the failures in the window, and the current dead letters.
type statusErrors struct {
	Store       int   `json:"dbErrors"` // always 0: a storage failure ends the process
	AckFailed   int64 `json:"ackFailed"`
	DeadLetters int   `json:"dlqMessages"`
}

type statusPage struct {
	TimeRange   timeRange      `json:"timeRange"`
	Minutes     int64          `json:"bucketMinutes"`
	Points      int            `json:"pointCount"`
	Throughput  []throughput   `json:"throughput"`
	Queues      []statusQueue  `json:"queues"`
	Messages    statusMessages `json:"messages"`
	Leases      statusLeases   `json:"leases"`
	DeadLetters deadSummary    `json:"deadLetterQueue"`
	Workers     []worker       `json:"workers"`
	Errors      statusErrors   `json:"errors"`
	Age         int            `json:"statsAge"` // always 0: nothing is cached
}

var _ = Routes.Add("GET /api/v1/status", httpx.ReadOnly, httpx.Filtered, httpx.Answer("status", statusOverview),
	windowParams)

// statusOverview lists the newest bucket first.
func statusOverview(ctx context.Context, r *httpx.Request) (*statusPage, error) {
	w := readWindow(r, state.Hour)
	queues, points, err := readTraffic(ctx, r, &w)
	if err != nil {
		return nil, err
	}
	ctx, cancel := r.StatementContext() // a long history must not use up the time for the listing
	defer cancel()
	rows, err := queuesByName(ctx, r)
	if err != nil {
		return nil, err
	}
	dead, err := summarizeDeadLetters(ctx, r)
	if err != nil {
		return nil, err
	}
	t := totalOf(points)
	page := statusPage{
		TimeRange: w.timeRange(), Minutes: w.minutes, Points: len(points), Throughput: []throughput{}, Queues: []statusQueue{},
		DeadLetters: dead, Workers: []worker{currentWorker(r)}, Errors: statusErrors{AckFailed: t.AckFailed, DeadLetters: dead.Total},
	}
	process := processIn(r.Server, &w)
	for _, p := range slices.Backward(points) {
		page.Throughput = append(page.Throughput, w.throughputOf(&p, process))
	}
	var total inspect.MessageCounts
	for i := range queues {
		q := &queues[i]
		if row := rows[q.Name]; row != nil {
			page.Queues = append(page.Queues, statusQueue{row.ID.String(), q.traffic(), row.Partitions, consumed(&q.total)})
			page.Leases.Partitions += row.PartitionsLeased
			total.Add(row.Counts)
		}
	}
	page.Leases.BatchSize, page.Leases.Acked = total.Processing, consumed(&t)
	page.Messages = statusMessages{
		CountsOf(total), ByOperation[int64]{t.PushRequests, popRequests(&t), t.AckRequests},
		ByOperation[*wire.Rounded]{
			ratio(t.PushMessages, t.PushRequests), ratio(t.PopMessages, popRequests(&t)),
			ratio(ackMessages(&t), t.AckRequests),
		},
	}
	if !r.Server.Tenancy && !r.Scope().Limited() { // leases are counted for all tenants and queues together
		page.Leases.Active = new(r.Broker.Telemetry.Stats().Leases)
	}
	return &page, nil
}

// queuesByName returns the totals of the queues that the query selects.
func queuesByName(ctx context.Context, r *httpx.Request) (map[string]*inspect.QueueRow, error) {
	rows, err := r.Broker.Query.ListQueues(ctx, r.QueueQuery())
	byName := make(map[string]*inspect.QueueRow, len(rows))
	for i := range rows {
		byName[rows[i].Name] = &rows[i]
	}
	return byName, err
}

// analyticsPoint is the number of messages pushed in one bucket.
type analyticsPoint struct {
	At       BucketTime `json:"timestamp"`
	Messages int64      `json:"messages"`
}

type analyticsPage struct {
	Points   []analyticsPoint `json:"dataPoints"`
	Interval string           `json:"interval"`
	From     wire.Instant     `json:"from"`
	To       wire.Instant     `json:"to"`
}

var _ = Routes.Add("GET /api/v1/status/analytics", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("history", statusAnalytics), windowParams+" interval")

func statusAnalytics(ctx context.Context, r *httpx.Request) (*analyticsPage, error) {
	interval := r.Query.OneOf("interval", "hour", "minute", "hour", "day")
	w := readWindow(r, state.Day)
	w.minutes = map[string]int64{"minute": 1, "hour": 60, "day": 1440}[interval]
	_, buckets, err := readTraffic(ctx, r, &w)
	if err != nil {
		return nil, err
	}
	points := make([]analyticsPoint, len(buckets))
	for i := range buckets {
		points[i] = analyticsPoint{w.bucketAt(buckets[i].At), buckets[i].PushMessages}
	}
	return &analyticsPage{points, interval, w.timeRange().From, w.timeRange().To}, nil
}

type buffersPage struct {
	Pending int64 `json:"pending"`
	Failed  int64 `json:"failed"`
	Healthy bool  `json:"dbHealthy"`
	Worker  int   `json:"worker"`
}

var _ = Routes.Add("GET /api/v1/status/buffers", httpx.ReadOnly, httpx.BrokerWide,
	httpx.Answer("status", statusBuffers))

func statusBuffers(_ context.Context, r *httpx.Request) (*buffersPage, error) {
	s := r.Broker.Telemetry.Stats().Spool
	return &buffersPage{s.Buffered, s.FailedFiles, s.Healthy, 0}, nil
}

type statsRefreshed struct {
	Success bool         `json:"success"`
	At      wire.Instant `json:"timestamp"`
}

var _ = Routes.Add("POST /api/v1/stats/refresh", httpx.AdminOnly, httpx.BrokerWide,
	httpx.Answer("status", refreshStats))

// refreshStats has no effect, since nothing is cached.
func refreshStats(_ context.Context, r *httpx.Request) (*statsRefreshed, error) {
	return &statsRefreshed{true, wallNow(r)}, nil
}
