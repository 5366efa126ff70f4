package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/internal/inspect"
	"queend/internal/store"
)

// DepthRowsKept is how many partitions are buffered until the totals are known, which come first in the
// response. Any further partitions are read afterwards.
const DepthRowsKept = 10_000

var _ = Routes.Add("GET /api/v1/resources/queues/:queue/depth", httpx.ReadOnly, httpx.ByPath, httpx.Plain(queueDepth),
	httpx.Params("group")+httpx.PageParams)

func queueDepth(r *httpx.Request) {
	b, tenant, name, page := r.Broker, r.Tenant, r.Param("queue"), r.Query.OptionalPage()
	var group *string
	if name := r.Query.Text("group", ""); name != "" {
		group = &name
	}
	r.Stream("depth", func(ctx context.Context, o *httpx.Output) error {
		var rows []inspect.DepthRow
		keep := min(page.Limit, DepthRowsKept)
		first := store.Page{Offset: page.Offset, Limit: keep + 1}
		d, err := b.Query.ScanDepth(ctx, tenant, name, group, first, func(d *inspect.Depth) error {
			rows = append(rows, d.Partitions...)
			return nil
		})
		if listedAll := page.Offset == 0 && len(rows) <= keep; err == nil && !listedAll {
			rows = rows[:min(len(rows), keep)]
			d, err = b.Query.ScanDepth(ctx, tenant, name, group, store.Page{}, nil)
		}
		if err != nil {
			return err
		}
		o.Buf = appendDepthSums(o.Buf, d)
		o.Text(`,"partitions":[`)
		err = httpx.AppendEach(o, rows, appendDepthRow)
		if rest := (store.Page{Offset: page.Offset + keep, Limit: page.Limit - keep}); err == nil && len(rows) == keep && rest.Limit > 0 {
			_, err = b.Query.ScanDepth(ctx, tenant, name, group, rest, func(d *inspect.Depth) error { return httpx.AppendEach(o, d.Partitions, appendDepthRow) })
		}
		o.Text("]}")
		return err
	})
}

// appendDepthSums leaves the object open.
func appendDepthSums(dst []byte, d *inspect.Depth) []byte {
	dst = httpx.AppendString(append(dst, `{"queue":`...), d.Queue)
	dst = httpx.AppendTextOrNull(dst, "group", d.Group)
	dst = appendWaiting(dst, &d.DepthRow)
	dst = httpx.AppendInt(dst, "partitionsPending", int64(d.PartitionsPending))
	dst = httpx.AppendInt(dst, "partitionsReady", int64(d.PartitionsReady))
	dst = httpx.AppendBool(dst, "conflation", d.Conflation)
	dst = httpx.AppendInt(dst, "effectivePending", d.EffectivePending)
	return httpx.AppendInt(dst, "effectiveReady", d.EffectiveReady)
}

func appendDepthRow(dst []byte, d *inspect.DepthRow) []byte {
	dst = httpx.AppendString(append(dst, `{"partition":`...), d.Partition)
	return append(appendWaiting(dst, d), '}')
}

func appendWaiting(dst []byte, d *inspect.DepthRow) []byte {
	dst = httpx.AppendInt(dst, "pending", d.Pending)
	dst = httpx.AppendInt(dst, "processing", d.Processing)
	dst = httpx.AppendInt(dst, "ready", d.Ready)
	if d.Delayed > 0 {
		dst = httpx.AppendInt(dst, "delayed", d.Delayed)
	}
	return dst
}
