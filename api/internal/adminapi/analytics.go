package adminapi

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
)

// QueueLagRow is the lag of a queue in one bucket.
type QueueLagRow struct {
	Queue  string `json:"queueName"`
	Popped int64  `json:"popCount"`
	wire.Lags
	Backlog *int64     `json:"backlog"`
	Minutes int64      `json:"bucketMinutes"`
	At      BucketTime `json:"bucketTime"`
}

var _ = Routes.Add("GET /api/v1/analytics/queue-lag", httpx.ReadOnly, httpx.Filtered, httpx.Answer("history", queueLag),
	windowParams)

// queueLag lists the newest bucket first.
func queueLag(ctx context.Context, r *httpx.Request) (httpx.Streamed, error) {
	w := readWindow(r, state.Hour)
	byBucket := map[int64][]QueueLagRow{}
	err := scanTraffic(ctx, r, &w, func(q *inspect.QueueSeries) {
		for i := range q.Points {
			if p := &q.Points[i]; p.PopMessages > 0 {
				byBucket[p.At] = append(byBucket[p.At], QueueLagRow{q.Name, p.PopMessages, lagsOf(&p.Traffic), backlogOf(p), w.minutes, w.bucketAt(p.At)})
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return func(_ context.Context, o *httpx.Output) error {
		o.Text("[")
		for _, at := range slices.Backward(slices.Sorted(maps.Keys(byBucket))) {
			if err := httpx.EncodeEach(o, byBucket[at], func(row *QueueLagRow) *QueueLagRow { return row }); err != nil {
				return err
			}
		}
		o.Text("]")
		return nil
	}, nil
}

// QueueOps is the traffic of a queue in one bucket.
type QueueOps struct {
	At                BucketTime `json:"bucket"`
	Queue             string     `json:"queueName"`
	PushRequests      int64      `json:"pushRequests"`
	PushMessages      int64      `json:"pushMessages"`
	PopMessages       int64      `json:"popMessages"`
	PopEmpty          int64      `json:"popEmpty"`
	AckRequests       int64      `json:"ackRequests"`
	AckSuccess        int64      `json:"ackSuccess"`
	AckFailed         int64      `json:"ackFailed"`
	Transactions      int64      `json:"transactions"`
	PartitionsCreated int64      `json:"partitionsCreated"`
	PartitionsDeleted int64      `json:"partitionsDeleted"`
	Partitions        int        `json:"partitionCount"` // current value
	wire.Lags
	PushRate  wire.Rounded `json:"pushPerSecond"`
	PopRate   wire.Rounded `json:"popPerSecond"`
	AckRate   wire.Rounded `json:"ackPerSecond"`
	EmptyRate wire.Rounded `json:"emptyPerSecond"`
	Parked    int          `json:"parkedCount"` // current value
	Backlog   *int64       `json:"backlog"`
}

func (w *window) opsOf(q *inspect.QueueSeries, p *traffic.TrafficPoint) QueueOps {
	t := &p.Traffic
	return QueueOps{
		At: w.bucketAt(p.At), Queue: q.Name, PushRequests: t.PushRequests, PushMessages: t.PushMessages, PopMessages: t.PopMessages,
		PopEmpty: t.PopEmpty, AckRequests: t.AckRequests, AckSuccess: t.AckSuccess, AckFailed: t.AckFailed,
		Transactions: t.Transactions, PartitionsCreated: t.PartitionsCreated, PartitionsDeleted: t.PartitionsDeleted,
		Partitions: q.Partitions, Lags: lagsOf(t), PushRate: w.perSecond(t.PushMessages),
		PopRate: w.perSecond(t.PopMessages),
		AckRate: w.perSecond(ackMessages(t)), EmptyRate: w.perSecond(t.PopEmpty), Parked: q.Parked, Backlog: backlogOf(p),
	}
}

// WindowHead has the first members of a report on a time window.
type WindowHead struct {
	TimeRange timeRange `json:"timeRange"`
	Minutes   int64     `json:"bucketMinutes"`
}

var _ = Routes.Add("GET /api/v1/analytics/queue-ops", httpx.ReadOnly, httpx.Filtered, httpx.Plain(queueOperations),
	windowParams)

func queueOperations(r *httpx.Request) {
	w := readWindow(r, state.Hour)
	b, filter := r.Broker, trafficQuery(r, &w)
	r.Stream("history", func(ctx context.Context, o *httpx.Output) error {
		o.Open(WindowHead{w.timeRange(), w.minutes})
		o.Text(`,"series":[`)
		names := []string{}
		err := b.Telemetry.ScanTraffic(ctx, filter, func(q *inspect.QueueSeries) error {
			names = append(names, q.Name)
			return httpx.EncodeEach(o, q.Points, func(p *traffic.TrafficPoint) QueueOps { return w.opsOf(q, p) })
		})
		o.Buf = append(httpx.AppendTexts(append(o.Buf, ']'), "queues", names), '}')
		return err
	})
}

// parkedRow is the number of parked pops of a queue.
type parkedRow struct {
	At       BucketTime `json:"bucket"`
	Queue    string     `json:"queueName"`
	Hostname string     `json:"hostname"`
	Worker   int        `json:"workerId"`
	Parked   int        `json:"parkedCount"`
}

// replicaRow identifies this process as the only replica.
type replicaRow struct {
	Hostname string `json:"hostname"`
	Worker   int    `json:"workerId"`
}

type parkedPage struct {
	TimeRange timeRange    `json:"timeRange"`
	Minutes   int64        `json:"bucketMinutes"`
	Series    []parkedRow  `json:"series"`
	Replicas  []replicaRow `json:"replicas"`
}

var _ = Routes.Add("GET /api/v1/analytics/queue-parked-replicas", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("history", parkedReplicas), windowParams)

// parkedReplicas reports only the pops that are parked now.
func parkedReplicas(ctx context.Context, r *httpx.Request) (*parkedPage, error) {
	w := readWindow(r, state.Hour)
	series, _, err := readTraffic(ctx, r, &w)
	if err != nil {
		return nil, err
	}
	rows := []parkedRow{}
	for i := range series {
		if q := &series[i]; q.Parked > 0 {
			rows = append(rows, parkedRow{w.bucketAt(w.now - w.now%w.step()), q.Name, r.Server.Hostname, 0, q.Parked})
		}
	}
	return &parkedPage{w.timeRange(), w.minutes, rows, []replicaRow{{r.Server.Hostname, 0}}}, nil
}

// removed counts the messages that retention removed, by rule.
type removed struct {
	Retention int64 `json:"retentionMsgs"`
	Completed int64 `json:"completedRetentionMsgs"`
	Evicted   int64 `json:"evictionMsgs"`
	Total     int64 `json:"totalMsgs"`
	Events    int64 `json:"eventCount"` // buckets with at least one removal
}

func removedOf(points []traffic.TrafficPoint) (m removed) {
	for i := range points {
		t := &points[i].Traffic
		if n := t.RetentionMessages + t.CompletedMessages + t.EvictedMessages; n > 0 {
			m.Total += n
			m.Events++
		}
		m.Retention += t.RetentionMessages
		m.Completed += t.CompletedMessages
		m.Evicted += t.EvictedMessages
	}
	return m
}

// retentionBucket counts the removals in one bucket.
type retentionBucket struct {
	At BucketTime `json:"bucket"`
	removed
}

type retentionPage struct {
	TimeRange timeRange         `json:"timeRange"`
	Minutes   int64             `json:"bucketMinutes"`
	Series    []retentionBucket `json:"series"`
	Totals    removed           `json:"totals"`
	Rows      []retentionRow    `json:"rows,omitzero"`
}

var _ = Routes.Add("GET /api/v1/analytics/retention", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("history", retention), windowParams+" groupBy")

func retention(ctx context.Context, r *httpx.Request) (*retentionPage, error) {
	label, ok := groupings[r.Query.Text("groupBy", "")]
	if !ok {
		return nil, httpx.Invalid("bad groupBy")
	}
	w := readWindow(r, state.Day)
	sums := removals{label: label, all: buckets{}, byLabel: map[string]buckets{}}
	if err := scanTraffic(ctx, r, &w, sums.add); err != nil {
		return nil, err
	}
	points := sums.all.points()
	buckets := []retentionBucket{}
	for i := range points {
		buckets = append(buckets, retentionBucket{w.bucketAt(points[i].At), removedOf(points[i : i+1])})
	}
	page := retentionPage{w.timeRange(), w.minutes, buckets, removedOf(points), nil}
	if label != nil {
		page.Rows = sums.rows()
	}
	return &page, nil
}

// retentionRow counts the removals from the queues that have one label.
type retentionRow struct {
	Name string `json:"name"`
	removed
}

// groupings maps each value of groupBy to the label that it groups by.
var groupings = map[string]func(*inspect.QueueSeries) string{
	"":          nil,
	"queue":     func(q *inspect.QueueSeries) string { return q.Name },
	"namespace": func(q *inspect.QueueSeries) string { return q.Namespace },
	"task":      func(q *inspect.QueueSeries) string { return q.Task },
}

// removals adds up the buckets in which retention removed something.
type removals struct {
	label   func(*inspect.QueueSeries) string // nil disables byLabel
	all     buckets
	byLabel map[string]buckets
}

func (s *removals) add(q *inspect.QueueSeries) {
	for i := range q.Points {
		point := q.Points[i : i+1]
		if removedOf(point).Total == 0 {
			continue
		}
		s.all.add(point)
		if s.label == nil {
			continue
		}
		name := s.label(q)
		if s.byLabel[name] == nil {
			s.byLabel[name] = buckets{}
		}
		s.byLabel[name].add(point)
	}
}

// rows lists the labels, those with the most removed messages first.
func (s *removals) rows() []retentionRow {
	rows := []retentionRow{}
	for name, some := range s.byLabel {
		rows = append(rows, retentionRow{name, removedOf(some.points())})
	}
	slices.SortFunc(rows, func(x, y retentionRow) int {
		return cmp.Or(cmp.Compare(y.Total, x.Total), cmp.Compare(x.Name, y.Name))
	})
	return rows
}

type workloadPage struct {
	TimeRange timeRange          `json:"timeRange"`
	Minutes   int64              `json:"bucketMinutes"`
	Queues    []wire.WorkloadRow `json:"queues"`
}

var _ = Routes.Add("GET /api/v1/analytics/workload", httpx.ReadOnly, httpx.Filtered, httpx.Answer("history", workload),
	windowParams)

// workload lists the busiest queue first.
func workload(ctx context.Context, r *httpx.Request) (*workloadPage, error) {
	w := readWindow(r, state.Hour)
	series, _, err := readTraffic(ctx, r, &w)
	if err != nil {
		return nil, err
	}
	rows := []wire.WorkloadRow{}
	for i := range series {
		q := &series[i]
		t := &q.total
		rows = append(rows, wire.WorkloadRow{
			QueueName: q.Name, Namespace: q.Namespace, Task: q.Task, PushMessages: t.PushMessages,
			PopMessages: t.PopMessages, Acked: ackMessages(t), Lags: lagsOf(t), Partitions: q.Partitions,
		})
	}
	slices.SortStableFunc(rows, func(x, y wire.WorkloadRow) int {
		return cmp.Compare(y.PushMessages+y.PopMessages, x.PushMessages+x.PopMessages)
	})
	return &workloadPage{w.timeRange(), w.minutes, rows}, nil
}

// livenessRow has the partition counts of a queue.
type livenessRow struct {
	Queue   string `json:"queueName"`
	Total   int    `json:"partitionCount"`
	Ready   int    `json:"readyCount"`
	Parked  int    `json:"parkedCount"`
	Created int64  `json:"partitionsCreated"`
	Deleted int64  `json:"partitionsDeleted"`
}

type livenessPage struct {
	TimeRange timeRange     `json:"timeRange"`
	Queues    []livenessRow `json:"queues"`
}

var _ = Routes.Add("GET /api/v1/analytics/partition-liveness", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("liveness", partitionLiveness), windowParams)

// partitionLiveness counts each queue's partitions, and those that a group could claim now.
func partitionLiveness(ctx context.Context, r *httpx.Request) (*livenessPage, error) {
	w := readWindow(r, state.Day)
	series, _, err := readTraffic(ctx, r, &w)
	if err != nil {
		return nil, err
	}
	ctx, cancel := r.StatementContext() // a long history must not use up the time for the listing
	defer cancel()
	byName, err := queuesByName(ctx, r)
	if err != nil {
		return nil, err
	}
	rows := []livenessRow{}
	for i := range series {
		q := &series[i]
		if row := byName[q.Name]; row != nil {
			rows = append(rows, livenessRow{q.Name, row.Partitions, row.PartitionsReady, q.Parked, q.total.PartitionsCreated, q.total.PartitionsDeleted})
		}
	}
	return &livenessPage{w.timeRange(), rows}, nil
}
