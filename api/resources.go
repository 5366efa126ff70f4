package api

import (
	"context"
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

// queues answers GET /api/v1/resources/queues.
func (r *request) queues() {
	chosen := r.queueQuery()
	if chosen.Page = r.query.rows(); r.badQuery() {
		return
	}
	ctx, cancel := r.within()
	defer cancel()
	found, err := r.broker.ListQueues(ctx, chosen)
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
	r.answer(fasthttp.StatusOK, queuesPage{rows})
}

// counts are the six figures of messages. Failed is not measured: a failed
// message is pending again or a dead letter.
type counts struct {
	Total      int64  `json:"total"`
	Pending    int64  `json:"pending"`
	Processing int64  `json:"processing"`
	Completed  int64  `json:"completed"`
	Failed     *int64 `json:"failed"`
	DeadLetter int64  `json:"deadLetter"`
}

func countsOf(c broker.MessageCounts) counts {
	return counts{
		Total: c.Total, Pending: c.Pending, Processing: c.Processing, Completed: c.Completed, DeadLetter: c.DeadLetter,
	}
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
func (r *request) queueDetail() {
	b, tenant, name, page := r.broker, r.tenant, r.param("queue"), r.query.rows()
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

// openPartition and closePartition write what both listings of a queue's partitions have.
func openPartition(dst []byte, p *broker.PartitionRow) []byte {
	dst = append(p.ID.Append(append(dst, `{"id":"`...)), '"')
	return appendTime(appendText(dst, "name", p.Name), "createdAt", p.Created, layoutMillis)
}

func closePartition(dst []byte, p *broker.PartitionRow) []byte {
	return append(appendInstant(appendInstant(dst, "oldestMessage", p.Oldest), "newestMessage", p.Newest), '}')
}

// appendCounts writes a member like counts, or without failed like fiveCounts.
func appendCounts(dst []byte, key string, c *broker.MessageCounts, failed bool) []byte {
	dst = strconv.AppendInt(append(appendKey(dst, key), `{"total":`...), c.Total, 10)
	dst = appendInt(dst, "pending", c.Pending)
	dst = appendInt(dst, "processing", c.Processing)
	if dst = appendInt(dst, "completed", c.Completed); failed {
		dst = appendNull(dst, "failed")
	}
	return append(appendInt(dst, "deadLetter", c.DeadLetter), '}')
}

// options are the options of a queue by their names, in their order.
type options []broker.OptionValue

// MarshalJSON writes them as an object.
func (o options) MarshalJSON() ([]byte, error) { return appendOptions(nil, o), nil }

// overviewLag sums up how far groups are behind on partitions.
type overviewLag struct {
	Time   spread `json:"time"`
	Offset spread `json:"offset"`
}

// overviewRates are those of the last five minutes.
type overviewRates struct {
	Ingested  two `json:"ingestedPerSecond"`
	Processed two `json:"processedPerSecond"`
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
func (r *request) overview() {
	ctx, cancel := r.within()
	defer cancel()
	o, err := r.broker.Overview(ctx, r.tenant)
	if err != nil {
		r.refuse(err, "overview")
		return
	}
	r.answer(fasthttp.StatusOK, overviewPage{
		o.Queues, o.Partitions, o.Namespaces, o.Tasks, countsOf(o.Counts),
		overviewLag{spreadOf(o.TimeLag), spreadOf(o.OffsetLag)}, overviewRates{two(o.Ingested), two(o.Processed)}, instant(o.At), 0,
	})
}

// two is a figure written with at most two decimals.
type two float64

// MarshalJSON rounds.
func (v two) MarshalJSON() ([]byte, error) { return appendFloat(nil, float64(v)), nil }

// spread sums up a row of figures.
type spread struct {
	Avg    two `json:"avg"`
	Median two `json:"median"`
	Min    two `json:"min"`
	Max    two `json:"max"`
}

func spreadOf(s broker.Spread) spread {
	return spread{two(s.Avg), two(s.Median), two(s.Min), two(s.Max)}
}

// namespaces answers GET /api/v1/resources/namespaces.
func (r *request) namespaces() { r.labels("namespaces", "namespace", r.broker.Namespaces) }

// tasks answers GET /api/v1/resources/tasks.
func (r *request) tasks() { r.labels("tasks", "task", r.broker.Tasks) }

// labels answers with what carries each namespace or task.
func (r *request) labels(list, name string, read func(context.Context, queend.ID) ([]broker.LabelRow, error)) {
	page := r.query.rows()
	if r.badQuery() {
		return
	}
	ctx, cancel := r.within()
	defer cancel()
	rows, err := read(ctx, r.tenant)
	if err != nil {
		r.refuse(err, list)
		return
	}
	rows = rows[min(page.Offset, len(rows)):min(page.Offset+page.Limit, len(rows))]
	r.json(fasthttp.StatusOK, func(dst []byte) []byte {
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
func (r *request) busyPartitions() {
	queue := r.query.optional("queue")
	limit, offset := r.query.page(610, 10000)
	r.query.notBeyond(offset+limit, maxBusyPartitions)
	if r.badQuery() {
		return
	}
	ctx, cancel := r.within()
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
	r.answer(fasthttp.StatusOK, busyPartitionsPage{rows})
}
