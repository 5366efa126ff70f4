package adminapi

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/inspect"
	"queend/internal/state"
)

// groupParam returns the group in the path. An empty name means queue mode.
func groupParam(r *httpx.Request) string { return cmp.Or(r.Param("group"), state.QueueMode) }

var _ = Routes.Add("GET /api/v1/consumer-groups", httpx.ReadOnly, httpx.Filtered, httpx.Plain(listGroups),
	httpx.PageParams)

func listGroups(r *httpx.Request) {
	b, tenant, page := r.Broker, r.Tenant, r.Query.OptionalPage()
	r.Stream("consumer groups", func(ctx context.Context, o *httpx.Output) error {
		o.Text("[")
		rowOf := func(g *inspect.GroupRow) *wire.GroupRow { return groupRowOf(b.Clock(), g) }
		err := b.Query.ScanConsumerGroups(ctx, tenant, page, func(rows []inspect.GroupRow) error {
			return httpx.EncodeEach(o, rows, rowOf)
		})
		o.Text("]")
		return err
	})
}

func groupRowOf(clock broker.Clock, g *inspect.GroupRow) *wire.GroupRow {
	row := &wire.GroupRow{
		Name: g.Group, Topics: []string{g.Queue}, QueueName: g.Queue, Members: g.Cursors, PartitionCursors: g.Cursors,
		PartitionsWithLag: g.PartitionsWithLag, TotalLag: g.TotalLag, MaxTimeLag: float64(g.MaxTimeLag / state.Second),
		State: string(g.State), Storage: "segments", SubscriptionMode: g.Mode,
		CreatedAt: httpx.InstantOf(clock, g.Created).String(), Conflation: g.Conflation, Consumers: g.Consumers,
		Where: g.Where, WhereConditions: wire.JSONText(g.Conditions),
	}
	if g.Since >= 0 {
		row.SubscriptionTimestamp = new(httpx.InstantOf(clock, g.Since).Time().Format(wire.LayoutMillis))
	}
	return row
}

// maxLagging is how many rows of the ranking can be listed. There is one for each group
// and partition, and they must be in memory to be sorted.
const maxLagging = 1_000_000

var _ = Routes.Add("GET /api/v1/consumer-groups/lagging", httpx.ReadOnly, httpx.Filtered,
	httpx.Answer("lagging", listLagging), httpx.Bulky, httpx.Params("minLagSeconds:integer")+httpx.PageParams)

func listLagging(ctx context.Context, r *httpx.Request) (httpx.Streamed, error) {
	least := min(max(r.Query.Int("minLagSeconds", 3600), 0), math.MaxInt64/state.Second)
	page := r.Query.OptionalPage()
	r.Query.LimitRanking(page.Offset+1, maxLagging)
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	page.Limit = min(page.Limit, maxLagging-page.Offset)
	rows, total, err := r.Broker.Query.LaggingPage(ctx, r.Tenant, least*state.Second, page)
	if err != nil {
		return nil, err
	}
	r.SetHeader("X-Total-Count", strconv.Itoa(total))
	clock := r.Clock()
	return func(_ context.Context, o *httpx.Output) error {
		o.Text("[")
		for l := range rows {
			if err := o.Next(); err != nil {
				return err
			}
			o.Buf = appendLagRow(o.Buf, clock, &l)
		}
		o.Text("]")
		return nil
	}, nil
}

func appendLagRow(dst []byte, clock broker.Clock, l *inspect.LagRow) []byte {
	seconds := *l.TimeLag / state.Second
	dst = httpx.AppendString(append(dst, `{"consumer_group":`...), l.Group)
	dst = httpx.AppendText(dst, "queue_name", l.Queue)
	dst = httpx.AppendText(dst, "partition_name", l.Partition)
	dst = httpx.AppendID(dst, "partition_id", l.PartitionID)
	dst = httpx.AppendIDOrNull(dst, "worker_id", l.Worker)
	dst = httpx.AppendInt(dst, "offset_lag", l.Lag)
	dst = httpx.AppendInt(dst, "time_lag_seconds", seconds)
	dst = httpx.AppendFloat(httpx.AppendKey(dst, "lag_hours"), math.Round(float64(seconds)/36)/100)
	dst = httpx.AppendTimeOrNull(dst, "oldest_unconsumed_at", httpx.WallOrNil(clock, l.OldestUnconsumed),
		wire.LayoutMillis)
	return append(httpx.AppendNull(dst, "last_consumed_at"), '}')
}

var _ = Routes.Add("GET /api/v1/consumer-groups/:group", httpx.ReadOnly, httpx.Filtered, httpx.Plain(getGroup),
	httpx.PageParams)

func getGroup(r *httpx.Request) {
	b, tenant, group, page := r.Broker, r.Tenant, groupParam(r), r.Query.OptionalPage()
	r.Stream("consumer group", func(ctx context.Context, o *httpx.Output) error {
		var open *string // the queue whose partitions are being written
		o.Text("{")
		err := b.Query.ScanGroup(ctx, tenant, group, page, func(q *inspect.QueueLag) error {
			if open == nil || *open != q.Queue {
				if open != nil {
					o.Text("]}")
				}
				if err := o.Next(); err != nil {
					return err
				}
				open = new(q.Queue)
				o.Buf = fmt.Appendf(httpx.AppendString(o.Buf, q.Queue), `:{"conflation":%t`, q.Conflation)
				if q.Where != "" {
					o.Buf = httpx.AppendText(o.Buf, "where", q.Where)
				}
				o.Text(`,"partitions":[`)
			}
			return httpx.AppendEach(o, q.Partitions, appendGroupPartition)
		})
		if open != nil {
			o.Text("]}")
		}
		o.Text("}")
		return err
	})
}

func appendGroupPartition(dst []byte, l *inspect.LagRow) []byte {
	seconds := int64(0)
	if l.TimeLag != nil {
		seconds = *l.TimeLag / state.Second
	}
	dst = httpx.AppendString(append(dst, `{"partition":`...), l.Partition)
	dst = httpx.AppendIDOrNull(dst, "workerId", l.Worker)
	dst = httpx.AppendNull(dst, "lastConsumedAt")
	dst = httpx.AppendInt(dst, "totalConsumed", l.Consumed)
	dst = httpx.AppendInt(dst, "offsetLag", l.Lag)
	if l.ForOthers > 0 {
		dst = httpx.AppendInt(dst, "reservedForOthers", l.ForOthers)
	}
	dst = httpx.AppendInt(dst, "timeLagSeconds", seconds)
	return append(httpx.AppendBool(dst, "leaseActive", !l.Worker.IsZero()), '}')
}
