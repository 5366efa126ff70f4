package api

import (
	"context"
	"fmt"
	"math"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/broker"
)

// groupParam returns the group that the path names; an empty one is queue mode.
func groupParam(r *request) string {
	if name := r.param("group"); name != "" {
		return name
	}
	return broker.QueueMode
}

// groupRow is a group on one queue as GET /consumer-groups lists it
// (docs/rules.md, S7).
type groupRow struct {
	Name              string   `json:"name"`
	Topics            []string `json:"topics"`
	Queue             string   `json:"queueName"`
	Members           int      `json:"members"`
	Cursors           int      `json:"partitionCursors"`
	PartitionsWithLag int      `json:"partitionsWithLag"`
	TotalLag          int64    `json:"totalLag"`
	MaxTimeLag        int64    `json:"maxTimeLag"`
	State             string   `json:"state"`
	Storage           string   `json:"storage"`
	Mode              string   `json:"subscriptionMode"`
	Since             *instant `json:"subscriptionTimestamp"`
	Created           instant  `json:"subscriptionCreatedAt"`
	Conflation        bool     `json:"conflation"`
	Consumers         int      `json:"consumers"` // parked pops; members counts cursors
}

// listGroups answers GET /api/v1/consumer-groups.
func listGroups(r *request) {
	b, tenant, page := r.broker, r.tenant, r.query.optionalPage()
	if r.badQuery() {
		return
	}
	r.stream(fasthttp.StatusOK, "consumer groups", func(ctx context.Context, o *output) error {
		o.text("[")
		err := b.ScanConsumerGroups(ctx, tenant, page, func(rows []broker.GroupRow) error { return encodeEach(o, rows, groupRowOf) })
		o.text("]")
		return err
	})
}

func groupRowOf(g *broker.GroupRow) *groupRow {
	row := &groupRow{
		Name: g.Group, Topics: []string{g.Queue}, Queue: g.Queue, Members: g.Cursors, Cursors: g.Cursors,
		PartitionsWithLag: g.PartitionsWithLag, TotalLag: g.TotalLag, MaxTimeLag: g.MaxTimeLag / broker.Second,
		State: string(g.State), Storage: "segments", Mode: g.Mode, Created: instant(g.Created),
		Conflation: g.Conflation, Consumers: g.Consumers,
	}
	if g.Since >= 0 {
		row.Since = instantOf(&g.Since)
	}
	return row
}

// maxLagging is how many rows of the ranking can be listed. There is one for each group
// and partition, and they must be in memory to be sorted.
const maxLagging = 1_000_000

// listLagging answers GET /api/v1/consumer-groups/lagging.
func listLagging(r *request) {
	least := min(max(r.query.int("minLagSeconds", 3600), 0), math.MaxInt64/broker.Second)
	page := r.query.optionalPage()
	if r.query.limitRanking(page.Offset+1, maxLagging); r.badQuery() {
		return
	}
	page.Limit = min(page.Limit, maxLagging-page.Offset)
	ctx, cancel := r.statementContext()
	defer cancel()
	rows, total, err := r.broker.LaggingPage(ctx, r.tenant, least*broker.Second, page)
	if err != nil {
		r.refuse(err, "lagging")
		return
	}
	r.setHeader("X-Total-Count", strconv.Itoa(total))
	r.stream(fasthttp.StatusOK, "lagging", func(_ context.Context, o *output) error {
		o.text("[")
		for l := range rows {
			if err := o.next(); err != nil {
				return err
			}
			o.buf = appendLagRow(o.buf, &l)
		}
		o.text("]")
		return nil
	})
}

func appendLagRow(dst []byte, l *broker.LagRow) []byte {
	seconds := *l.TimeLag / broker.Second
	dst = appendString(append(dst, `{"consumer_group":`...), l.Group)
	dst = appendText(dst, "queue_name", l.Queue)
	dst = appendText(dst, "partition_name", l.Partition)
	dst = appendID(dst, "partition_id", l.PartitionID)
	dst = appendIDOrNull(dst, "worker_id", l.Worker)
	dst = appendInt(dst, "offset_lag", l.Lag)
	dst = appendInt(dst, "time_lag_seconds", seconds)
	dst = appendFloat(appendKey(dst, "lag_hours"), math.Round(float64(seconds)/36)/100)
	dst = appendInstant(dst, "oldest_unconsumed_at", l.OldestUnconsumed)
	return append(appendNull(dst, "last_consumed_at"), '}')
}

// getGroup answers GET /api/v1/consumer-groups/:group.
func getGroup(r *request) {
	b, tenant, group, page := r.broker, r.tenant, groupParam(r), r.query.optionalPage()
	if r.badQuery() {
		return
	}
	r.stream(fasthttp.StatusOK, "consumer group", func(ctx context.Context, o *output) error {
		var open *string // the queue whose partitions are being written
		o.text("{")
		err := b.ScanGroup(ctx, tenant, group, page, func(q *broker.QueueLag) error {
			if open == nil || *open != q.Queue {
				if open != nil {
					o.text("]}")
				}
				if err := o.next(); err != nil {
					return err
				}
				open = new(q.Queue)
				o.buf = fmt.Appendf(appendString(o.buf, q.Queue), `:{"conflation":%t,"partitions":[`, q.Conflation)
			}
			return appendEach(o, q.Partitions, appendGroupPartition)
		})
		if open != nil {
			o.text("]}")
		}
		o.text("}")
		return err
	})
}

func appendGroupPartition(dst []byte, l *broker.LagRow) []byte {
	seconds := int64(0)
	if l.TimeLag != nil {
		seconds = *l.TimeLag / broker.Second
	}
	dst = appendString(append(dst, `{"partition":`...), l.Partition)
	dst = appendIDOrNull(dst, "workerId", l.Worker)
	dst = appendNull(dst, "lastConsumedAt")
	dst = appendInt(dst, "totalConsumed", l.Consumed)
	dst = appendInt(dst, "offsetLag", l.Lag)
	dst = appendInt(dst, "timeLagSeconds", seconds)
	return append(appendBool(dst, "leaseActive", !l.Worker.IsZero()), '}')
}
