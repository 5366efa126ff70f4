package admin

import (
	"context"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/internal/httpx"
	"queend/broker"
)

// queueSegments counts a queue's segment files and its messages.
type queueSegments struct {
	Segments int   `json:"segments"`
	Messages int64 `json:"messages"`
}

// queueRow is a queue in GET /api/v1/resources/queues (docs/rules/rules.md, S5).
type queueRow struct {
	ID            string        `json:"id"`
	Name          string        `json:"name"`
	Namespace     string        `json:"namespace"`
	Task          string        `json:"task"`
	Created       httpx.Instant `json:"createdAt"`
	Partitions    int           `json:"partitions"`
	RetainedBytes int64         `json:"retainedBytes"`
	Segments      queueSegments `json:"segments"`
	Messages      struct {
		Total      int64 `json:"total"`
		Pending    int64 `json:"pending"`
		Processing int64 `json:"processing"`
	} `json:"messages"`
}

// QueuesPage is the response to GET /api/v1/resources/queues.
type QueuesPage struct {
	Queues []queueRow `json:"queues"`
}

var _ = Routes.Add("GET /api/v1/resources/queues", httpx.ReadOnly, httpx.Filtered, httpx.Plain(listQueues),
	httpx.Params("queue namespace task")+httpx.PageParams)

func listQueues(r *httpx.Request) {
	filter := r.QueueQuery()
	filter.Page = r.Query.OptionalPage()
	if r.BadQuery() {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	found, err := r.Broker.ListQueues(ctx, filter)
	if err != nil {
		r.Refuse(err, "queues")
		return
	}
	rows := make([]queueRow, len(found))
	for i := range found {
		q := &found[i]
		rows[i] = queueRow{
			ID: q.ID.String(), Name: q.Name, Namespace: q.Namespace, Task: q.Task, Created: httpx.InstantOf(r.Clock(), q.Created),
			Partitions: q.Partitions, RetainedBytes: q.RetainedBytes, Segments: queueSegments{q.Segments, q.Counts.Total},
		}
		m := &rows[i].Messages
		m.Total, m.Pending, m.Processing = q.Counts.Total, q.Counts.Pending, q.Counts.Processing
	}
	r.Respond(fasthttp.StatusOK, QueuesPage{rows})
}

// QueueDetailHead has the members before "partitions" in GET /api/v1/resources/queues/:queue.
type QueueDetailHead struct {
	ID        string        `json:"id"`
	Name      string        `json:"name"`
	Namespace string        `json:"namespace"`
	Task      string        `json:"task"`
	Created   httpx.Instant `json:"createdAt"`
	Options   Options       `json:"options"`
}

// QueueDetailTotals has the members after "partitions".
type QueueDetailTotals struct {
	Totals        Counts `json:"totals"`
	RetainedBytes int64  `json:"retainedBytes"`
	Segments      int    `json:"segments"`
}

var _ = Routes.Add("GET /api/v1/resources/queues/:queue", httpx.ReadOnly, httpx.ByPath, httpx.Plain(queueDetail),
	httpx.PageParams)

func queueDetail(r *httpx.Request) {
	b, tenant, name, page := r.Broker, r.Tenant, r.Param("queue"), r.Query.OptionalPage()
	if r.BadQuery() {
		return
	}
	r.Stream(fasthttp.StatusOK, "queue", func(ctx context.Context, o *httpx.Output) error {
		begun := false
		d, err := b.ScanQueue(ctx, tenant, name, &page, func(d *broker.QueueDetail) error {
			if !begun {
				begun = true
				o.Open(QueueDetailHead{d.ID.String(), d.Name, d.Namespace, d.Task, httpx.InstantOf(b.Clock(), d.Created), d.Options})
				o.Text(`,"partitions":[`)
			}
			return httpx.AppendEach(o, d.Partitions, httpx.WithClock(b.Clock(), appendQueuePartition))
		})
		if err != nil {
			return err
		}
		o.Text("]")
		o.Close(QueueDetailTotals{CountsOf(d.Counts), d.RetainedBytes, d.Segments})
		return nil
	})
}

func appendQueuePartition(dst []byte, clock broker.Clock, p *broker.PartitionRow) []byte {
	return ClosePartition(AppendCounts(OpenPartition(dst, clock, p), "stats", &p.Counts, true), clock, p)
}

// Options are the options of a queue, in the order in which responses list them.
type Options []broker.OptionValue

// MarshalJSON writes them as an object.
func (o Options) MarshalJSON() ([]byte, error) { return appendOptions(nil, o), nil }

// overviewLag summarizes the lag of all groups on all partitions.
type overviewLag struct {
	Time   Distribution `json:"time"`
	Offset Distribution `json:"offset"`
}

// overviewRates are averages over the last five minutes.
type overviewRates struct {
	Ingested  httpx.Rounded `json:"ingestedPerSecond"`
	Processed httpx.Rounded `json:"processedPerSecond"`
}

// OverviewPage is the response to GET /api/v1/resources/overview.
type OverviewPage struct {
	Queues     int           `json:"queues"`
	Partitions int           `json:"partitions"`
	Namespaces int           `json:"namespaces"`
	Tasks      int           `json:"tasks"`
	Messages   Counts        `json:"messages"`
	Lag        overviewLag   `json:"lag"`
	Throughput overviewRates `json:"throughput"`
	At         httpx.Instant `json:"timestamp"`
	Age        int           `json:"statsAge"` // always 0: nothing is cached
}

var _ = Routes.Add("GET /api/v1/resources/overview", httpx.ReadOnly, httpx.Filtered, httpx.Plain(overview))

func overview(r *httpx.Request) {
	ctx, cancel := r.StatementContext()
	defer cancel()
	o, err := r.Broker.Overview(ctx, r.Tenant)
	if err != nil {
		r.Refuse(err, "overview")
		return
	}
	r.Respond(fasthttp.StatusOK, OverviewPage{
		o.Queues, o.Partitions, o.Namespaces, o.Tasks, CountsOf(o.Counts),
		overviewLag{distributionOf(o.TimeLag), distributionOf(o.OffsetLag)}, overviewRates{httpx.Rounded(o.Ingested), httpx.Rounded(o.Processed)},
		httpx.InstantOf(r.Clock(), o.At), 0,
	})
}

// Distribution summarizes a set of values.
type Distribution struct {
	Avg    httpx.Rounded `json:"avg"`
	Median httpx.Rounded `json:"median"`
	Min    httpx.Rounded `json:"min"`
	Max    httpx.Rounded `json:"max"`
}

func distributionOf(s broker.Spread) Distribution {
	return Distribution{httpx.Rounded(s.Avg), httpx.Rounded(s.Median), httpx.Rounded(s.Min), httpx.Rounded(s.Max)}
}

var _ = Routes.Add("GET /api/v1/resources/namespaces", httpx.ReadOnly, httpx.Filtered, httpx.Plain(listNamespaces),
	httpx.PageParams)

func listNamespaces(r *httpx.Request) { listLabels(r, "namespaces", "namespace", r.Broker.Namespaces) }

var _ = Routes.Add("GET /api/v1/resources/tasks", httpx.ReadOnly, httpx.Filtered, httpx.Plain(listTasks),
	httpx.PageParams)

func listTasks(r *httpx.Request) { listLabels(r, "tasks", "task", r.Broker.Tasks) }

// listLabels responds with the totals of each namespace or task.
func listLabels(r *httpx.Request, list, name string, read func(context.Context, queend.ID) ([]broker.LabelRow, error)) {
	page := r.Query.OptionalPage()
	if r.BadQuery() {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	rows, err := read(ctx, r.Tenant)
	if err != nil {
		r.Refuse(err, list)
		return
	}
	rows = rows[min(page.Offset, len(rows)):min(page.Offset+page.Limit, len(rows))]
	r.WriteJSON(fasthttp.StatusOK, func(dst []byte) []byte {
		dst = append(httpx.AppendString(append(dst, '{'), list), ':')
		dst = httpx.AppendList(dst, len(rows), func(dst []byte, i int) []byte {
			dst = append(httpx.AppendString(append(dst, '{'), name), ':')
			dst = httpx.AppendString(dst, rows[i].Name)
			dst = httpx.AppendInt(dst, "queues", int64(rows[i].Queues))
			dst = httpx.AppendInt(dst, "partitions", int64(rows[i].Partitions))
			dst = strconv.AppendInt(append(dst, `,"messages":{"total":`...), rows[i].Counts.Total, 10)
			return append(httpx.AppendInt(dst, "pending", rows[i].Counts.Pending), "}}"...)
		})
		return append(dst, '}')
	})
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

// BusyPartitionsPage is the response to GET /api/v1/resources/partitions.
type BusyPartitionsPage struct {
	Partitions []busyPartition `json:"partitions"`
}

// maxBusyPartitions is how far the ranking can be paged through.
const maxBusyPartitions = 100_000

var _ = Routes.Add("GET /api/v1/resources/partitions", httpx.ReadOnly, httpx.Filtered, httpx.Plain(busyPartitions),
	httpx.Params("queue")+httpx.PageParams)

func busyPartitions(r *httpx.Request) {
	queue := r.Query.Optional("queue")
	limit, offset := r.Query.Page(610, 10000)
	r.Query.LimitRanking(offset+limit, maxBusyPartitions)
	if r.BadQuery() {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	found, err := r.Broker.Partitions(ctx, r.Tenant, queue, offset+limit)
	if err != nil {
		r.Refuse(err, "partitions")
		return
	}
	found = found[min(offset, len(found)):]
	rows := make([]busyPartition, len(found))
	for i, p := range found {
		rows[i] = busyPartition{p.ID.String(), p.Queue, p.Partition, p.Pending, p.Processing, nil}
		if p.Lag != nil {
			lag := secondsOf(*p.Lag)
			rows[i].Lag = &lag
		}
	}
	r.Respond(fasthttp.StatusOK, BusyPartitionsPage{rows})
}

// secondsOf converts microseconds to seconds, truncated to milliseconds.
func secondsOf(micros int64) float64 { return float64(micros/1000) / 1000 }

// QueueDeleted is the response to the deletion of a queue.
type QueueDeleted struct {
	Deleted bool   `json:"deleted"`
	Queue   string `json:"queue"`
	Existed bool   `json:"existed"`
	Message string `json:"message,omitempty"`
	QueueTimers
}

var _ = Routes.Add("DELETE /api/v1/resources/queues/:queue", httpx.AdminOnly, httpx.ByPath, httpx.Plain(deleteQueue),
	httpx.Params("timers:boolean"),
	httpx.Audit{Action: "queue.delete", Details: "timersCancelled", Effect: "existed timersCancelled"})

// deleteQueue follows docs/rules/rules.md, S5.
func deleteQueue(r *httpx.Request) {
	timers := r.Query.Flag("timers", false)
	if !r.TakesOnly() {
		return
	}
	out := QueueDeleted{Queue: r.Param("queue")}
	ctx, cancel := r.StatementContext()
	defer cancel()
	var err error
	out.QueueTimers, _, err = settleTimers(ctx, r, timers, broker.TimerSelection{Tenant: r.Tenant, Queue: out.Queue}, "create the queue again")
	if err == nil {
		out.Existed, err = r.Broker.DeleteQueue(ctx, r.Tenant, out.Queue)
	}
	if err != nil {
		r.Refuse(err, "delete")
		return
	}
	out.Deleted = out.Existed
	if !out.Existed && out.Cancelled == 0 {
		out.Message = "Queue not found, nothing was deleted"
	}
	r.Respond(fasthttp.StatusOK, out)
}
