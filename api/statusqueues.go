package api

import (
	"context"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/broker"
)

// fiveCounts are the counts without those that failed.
type fiveCounts struct {
	Total      int64 `json:"total"`
	Pending    int64 `json:"pending"`
	Processing int64 `json:"processing"`
	Completed  int64 `json:"completed"`
	DeadLetter int64 `json:"deadLetter"`
}

func fiveCountsOf(c broker.MessageCounts) fiveCounts {
	return fiveCounts{c.Total, c.Pending, c.Processing, c.Completed, c.DeadLetter}
}

// statusQueuesRow is a queue in GET /api/v1/status/queues.
type statusQueuesRow struct {
	ID         string     `json:"id"`
	Name       string     `json:"name"`
	Namespace  string     `json:"namespace"`
	Task       string     `json:"task"`
	Created    instant    `json:"createdAt"`
	Partitions int        `json:"partitions"`
	Messages   fiveCounts `json:"messages"`
}

// pagination says which page of a listing it is.
type pagination struct {
	Limit  int `json:"limit"`
	Offset int `json:"offset"`
}

// statusQueuesPage is the answer of GET /api/v1/status/queues.
type statusQueuesPage struct {
	Queues []statusQueuesRow `json:"queues"`
	Page   pagination        `json:"pagination"`
}

// statusQueues answers GET /api/v1/status/queues.
func statusQueues(r *request) {
	filter := r.queueQuery()
	limit, offset := r.query.page(100, 10000)
	if r.badQuery() {
		return
	}
	filter.Page = broker.Page{Offset: offset, Limit: limit}
	ctx, cancel := r.statementContext()
	defer cancel()
	found, err := r.broker.ListQueues(ctx, filter)
	if err != nil {
		r.refuse(err, "status")
		return
	}
	rows := make([]statusQueuesRow, len(found))
	for i := range found {
		q := &found[i]
		rows[i] = statusQueuesRow{q.ID.String(), q.Name, q.Namespace, q.Task, instant(q.Created), q.Partitions, fiveCountsOf(q.Counts)}
	}
	r.respond(fasthttp.StatusOK, statusQueuesPage{rows, pagination{limit, offset}})
}

// statusConfig is what of a queue's options its status shows.
type statusConfig struct {
	LeaseTime       int64 `json:"leaseTime"`
	RetryLimit      int64 `json:"retryLimit"`
	RetryDelay      int64 `json:"retryDelay"`
	TTL             int64 `json:"ttl"`
	MaxSize         int64 `json:"maxQueueSize"`
	DeadLetterQueue bool  `json:"deadLetterQueue"`
}

// statusQueueHead describes the queue itself.
type statusQueueHead struct {
	ID        string       `json:"id"`
	Name      string       `json:"name"`
	Namespace string       `json:"namespace"`
	Task      string       `json:"task"`
	Priority  int64        `json:"priority"`
	Created   instant      `json:"createdAt"`
	Config    statusConfig `json:"config"`
}

// statusTotals have the counts twice: clients of both ages read them.
type statusTotals struct {
	Messages fiveCounts `json:"messages"`
	counts
}

// queueStatus answers GET /api/v1/status/queues/:queue.
func queueStatus(r *request) {
	b, tenant, name, page := r.broker, r.tenant, r.param("queue"), new(r.query.optionalPage())
	if !r.query.flag("includePartitions", true) {
		page = nil
	}
	if r.badQuery() {
		return
	}
	r.stream(fasthttp.StatusOK, "status", func(ctx context.Context, o *output) error {
		begun := false
		d, err := b.ScanQueue(ctx, tenant, name, page, func(d *broker.QueueDetail) error {
			if v := &d.Values; !begun {
				begun = true
				o.text(`{"queue":`)
				o.value(statusQueueHead{d.ID.String(), d.Name, d.Namespace, d.Task, d.Priority, instant(d.Created), statusConfig{
					v.LeaseTime, v.RetryLimit, v.RetryDelay, v.TTL, v.MaxSize, v.DeadLetterQueue || v.DLQAfterMaxRetries,
				}})
				o.text(`,"partitions":[`)
			}
			return appendEach(o, d.Partitions, appendStatusPartition)
		})
		if err != nil {
			return err
		}
		o.text(`],"totals":`)
		o.value(statusTotals{fiveCountsOf(d.Counts), countsOf(d.Counts)})
		o.text("}")
		return nil
	})
}

func appendStatusPartition(dst []byte, p *broker.PartitionRow) []byte {
	dst = appendCounts(openPartition(dst, p), "messages", &p.Counts, false)
	dst = appendCounts(dst, "stats", &p.Counts, true)
	dst = strconv.AppendInt(append(dst, `,"cursor":{"totalConsumed":`...), p.Consumed, 10)
	dst = append(dst, `,"batchesConsumed":0}`...)
	return closePartition(appendInstant(dst, "lastActivity", p.LastActivity), p)
}
