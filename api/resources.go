package api

import (
	"context"
	"fmt"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/broker"
)

// queueSegments is what of a queue has left the log.
type queueSegments struct {
	Segments int   `json:"segments"`
	Messages int64 `json:"messages"`
}

// queueRow is a queue in GET /api/v1/resources/queues (docs/rules.md, S5).
type queueRow struct {
	ID            string        `json:"id"`
	Name          string        `json:"name"`
	Namespace     string        `json:"namespace"`
	Task          string        `json:"task"`
	Created       instant       `json:"createdAt"`
	Partitions    int           `json:"partitions"`
	RetainedBytes int64         `json:"retainedBytes"`
	Segments      queueSegments `json:"segments"`
	Messages      struct {
		Total      int64 `json:"total"`
		Pending    int64 `json:"pending"`
		Processing int64 `json:"processing"`
	} `json:"messages"`
}

// queuesPage is the answer of GET /api/v1/resources/queues.
type queuesPage struct {
	Queues []queueRow `json:"queues"`
}

// listQueues answers GET /api/v1/resources/queues.
func listQueues(r *request) {
	filter := r.queueQuery()
	if filter.Page = r.query.optionalPage(); r.badQuery() {
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	found, err := r.broker.ListQueues(ctx, filter)
	if err != nil {
		r.refuse(err, "queues")
		return
	}
	rows := make([]queueRow, len(found))
	for i := range found {
		q := &found[i]
		rows[i] = queueRow{
			ID: q.ID.String(), Name: q.Name, Namespace: q.Namespace, Task: q.Task, Created: instant(q.Created),
			Partitions: q.Partitions, RetainedBytes: q.RetainedBytes, Segments: queueSegments{q.Segments, q.Counts.Total},
		}
		m := &rows[i].Messages
		m.Total, m.Pending, m.Processing = q.Counts.Total, q.Counts.Pending, q.Counts.Processing
	}
	r.respond(fasthttp.StatusOK, queuesPage{rows})
}

// queueDetailHead is what precedes the partitions in GET /api/v1/resources/queues/:queue.
type queueDetailHead struct {
	ID        string  `json:"id"`
	Name      string  `json:"name"`
	Namespace string  `json:"namespace"`
	Task      string  `json:"task"`
	Created   instant `json:"createdAt"`
	Options   options `json:"options"`
}

// queueDetailTotals is what follows them.
type queueDetailTotals struct {
	Totals        counts `json:"totals"`
	RetainedBytes int64  `json:"retainedBytes"`
	Segments      int    `json:"segments"`
}

// queueDetail answers GET /api/v1/resources/queues/:queue.
func queueDetail(r *request) {
	b, tenant, name, page := r.broker, r.tenant, r.param("queue"), r.query.optionalPage()
	if r.badQuery() {
		return
	}
	r.stream(fasthttp.StatusOK, "queue", func(ctx context.Context, o *output) error {
		begun := false
		d, err := b.ScanQueue(ctx, tenant, name, &page, func(d *broker.QueueDetail) error {
			if !begun {
				begun = true
				o.open(queueDetailHead{d.ID.String(), d.Name, d.Namespace, d.Task, instant(d.Created), d.Options})
				o.text(`,"partitions":[`)
			}
			return appendEach(o, d.Partitions, appendQueuePartition)
		})
		if err != nil {
			return err
		}
		o.text("]")
		o.close(queueDetailTotals{countsOf(d.Counts), d.RetainedBytes, d.Segments})
		return nil
	})
}

func appendQueuePartition(dst []byte, p *broker.PartitionRow) []byte {
	return closePartition(appendCounts(openPartition(dst, p), "stats", &p.Counts, true), p)
}

// options are the options of a queue by their names, in their order.
type options []broker.OptionValue

// MarshalJSON writes them as an object.
func (o options) MarshalJSON() ([]byte, error) { return appendOptions(nil, o), nil }

// overviewLag sums up how far groups are behind on partitions.
type overviewLag struct {
	Time   distribution `json:"time"`
	Offset distribution `json:"offset"`
}

// overviewRates are those of the last five minutes.
type overviewRates struct {
	Ingested  rounded `json:"ingestedPerSecond"`
	Processed rounded `json:"processedPerSecond"`
}

// overviewPage is the answer of GET /api/v1/resources/overview.
type overviewPage struct {
	Queues     int           `json:"queues"`
	Partitions int           `json:"partitions"`
	Namespaces int           `json:"namespaces"`
	Tasks      int           `json:"tasks"`
	Messages   counts        `json:"messages"`
	Lag        overviewLag   `json:"lag"`
	Throughput overviewRates `json:"throughput"`
	At         instant       `json:"timestamp"`
	Age        int           `json:"statsAge"` // figures are taken for the answer
}

// overview answers GET /api/v1/resources/overview.
func overview(r *request) {
	ctx, cancel := r.statementContext()
	defer cancel()
	o, err := r.broker.Overview(ctx, r.tenant)
	if err != nil {
		r.refuse(err, "overview")
		return
	}
	r.respond(fasthttp.StatusOK, overviewPage{
		o.Queues, o.Partitions, o.Namespaces, o.Tasks, countsOf(o.Counts),
		overviewLag{distributionOf(o.TimeLag), distributionOf(o.OffsetLag)}, overviewRates{rounded(o.Ingested), rounded(o.Processed)}, instant(o.At), 0,
	})
}

// distribution sums up a row of figures.
type distribution struct {
	Avg    rounded `json:"avg"`
	Median rounded `json:"median"`
	Min    rounded `json:"min"`
	Max    rounded `json:"max"`
}

func distributionOf(s broker.Spread) distribution {
	return distribution{rounded(s.Avg), rounded(s.Median), rounded(s.Min), rounded(s.Max)}
}

// listNamespaces answers GET /api/v1/resources/namespaces.
func listNamespaces(r *request) { listLabels(r, "namespaces", "namespace", r.broker.Namespaces) }

// listTasks answers GET /api/v1/resources/tasks.
func listTasks(r *request) { listLabels(r, "tasks", "task", r.broker.Tasks) }

// listLabels answers with what carries each namespace or task.
func listLabels(r *request, list, name string, read func(context.Context, queend.ID) ([]broker.LabelRow, error)) {
	page := r.query.optionalPage()
	if r.badQuery() {
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	rows, err := read(ctx, r.tenant)
	if err != nil {
		r.refuse(err, list)
		return
	}
	rows = rows[min(page.Offset, len(rows)):min(page.Offset+page.Limit, len(rows))]
	r.writeJSON(fasthttp.StatusOK, func(dst []byte) []byte {
		dst = append(appendString(append(dst, '{'), list), ':')
		dst = appendList(dst, len(rows), func(dst []byte, i int) []byte {
			dst = append(appendString(append(dst, '{'), name), ':')
			dst = appendString(dst, rows[i].Name)
			dst = appendInt(dst, "queues", int64(rows[i].Queues))
			dst = appendInt(dst, "partitions", int64(rows[i].Partitions))
			dst = strconv.AppendInt(append(dst, `,"messages":{"total":`...), rows[i].Counts.Total, 10)
			return append(appendInt(dst, "pending", rows[i].Counts.Pending), "}}"...)
		})
		return append(dst, '}')
	})
}

// busyPartition is one of the partitions with most pending messages.
type busyPartition struct {
	ID         string   `json:"id"`
	Queue      string   `json:"queue"`
	Partition  string   `json:"partition"`
	Pending    int64    `json:"pending"`
	Processing int64    `json:"processing"`
	Lag        *float64 `json:"lagSeconds"`
}

// busyPartitionsPage is the answer of GET /api/v1/resources/partitions.
type busyPartitionsPage struct {
	Partitions []busyPartition `json:"partitions"`
}

// maxBusyPartitions is how far the ranking can be paged through.
const maxBusyPartitions = 100_000

// busyPartitions answers GET /api/v1/resources/partitions.
func busyPartitions(r *request) {
	queue := r.query.optional("queue")
	limit, offset := r.query.page(610, 10000)
	r.query.limitRanking(offset+limit, maxBusyPartitions)
	if r.badQuery() {
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	found, err := r.broker.Partitions(ctx, r.tenant, queue, offset+limit)
	if err != nil {
		r.refuse(err, "partitions")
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
	r.respond(fasthttp.StatusOK, busyPartitionsPage{rows})
}

// secondsOf turns microseconds into seconds, cut to milliseconds.
func secondsOf(micros int64) float64 { return float64(micros/1000) / 1000 }

// deleteQueue answers DELETE /api/v1/resources/queues/:queue (docs/rules.md, S5).
func deleteQueue(r *request) {
	if !r.takesOnly() {
		return
	}
	name := r.param("queue")
	ctx, cancel := r.statementContext()
	defer cancel()
	existed, err := r.broker.DeleteQueue(ctx, r.tenant, name)
	if err != nil {
		r.refuse(err, "delete")
		return
	}
	r.writeJSON(200, func(dst []byte) []byte {
		dst = append(dst, `{"deleted":`...)
		dst = fmt.Append(dst, existed)
		dst = appendText(dst, "queue", name)
		dst = appendBool(dst, "existed", existed)
		if !existed {
			dst = appendText(dst, "message", "Queue not found, nothing was deleted")
		}
		return append(dst, '}')
	})
}
