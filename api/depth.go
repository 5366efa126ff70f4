package api

import (
	"context"

	"github.com/valyala/fasthttp"

	"queend/broker"
)

// depthRowsKept is how many rows of a depth are taken in the same pass as its sums, which
// precede them in the answer. Any further rows are read in a second pass.
const depthRowsKept = 10_000

// queueDepth answers GET /api/v1/resources/queues/:queue/depth.
func queueDepth(r *request) {
	b, tenant, name, page := r.broker, r.tenant, r.param("queue"), r.query.optionalPage()
	var group *string
	if name := r.query.text("group", ""); name != "" {
		group = &name
	}
	if r.badQuery() {
		return
	}
	r.stream(fasthttp.StatusOK, "depth", func(ctx context.Context, o *output) error {
		var rows []broker.DepthRow
		skip, keep := page.Offset, min(page.Limit, depthRowsKept)
		d, err := b.ScanDepth(ctx, tenant, name, group, broker.Page{}, func(d *broker.Depth) error {
			some := d.Partitions[min(skip, len(d.Partitions)):]
			skip -= len(d.Partitions) - len(some)
			rows = append(rows, some[:min(len(some), keep-len(rows))]...)
			return nil
		})
		if err != nil {
			return err
		}
		o.buf = appendDepthSums(o.buf, d)
		o.text(`,"partitions":[`)
		err = appendEach(o, rows, appendDepthRow)
		if rest := (broker.Page{Offset: page.Offset + keep, Limit: page.Limit - keep}); err == nil && len(rows) == keep && rest.Limit > 0 {
			_, err = b.ScanDepth(ctx, tenant, name, group, rest, func(d *broker.Depth) error { return appendEach(o, d.Partitions, appendDepthRow) })
		}
		o.text("]}")
		return err
	})
}

// appendDepthSums leaves the object open.
func appendDepthSums(dst []byte, d *broker.Depth) []byte {
	dst = appendString(append(dst, `{"queue":`...), d.Queue)
	dst = appendTextOrNull(dst, "group", d.Group)
	dst = appendWaiting(dst, &d.DepthRow)
	dst = appendInt(dst, "partitionsPending", int64(d.PartitionsPending))
	dst = appendInt(dst, "partitionsReady", int64(d.PartitionsReady))
	dst = appendBool(dst, "conflation", d.Conflation)
	dst = appendInt(dst, "effectivePending", d.EffectivePending)
	return appendInt(dst, "effectiveReady", d.EffectiveReady)
}

func appendDepthRow(dst []byte, d *broker.DepthRow) []byte {
	dst = appendString(append(dst, `{"partition":`...), d.Partition)
	return append(appendWaiting(dst, d), '}')
}

func appendWaiting(dst []byte, d *broker.DepthRow) []byte {
	dst = appendInt(dst, "pending", d.Pending)
	dst = appendInt(dst, "processing", d.Processing)
	dst = appendInt(dst, "ready", d.Ready)
	if d.Delayed > 0 {
		dst = appendInt(dst, "delayed", d.Delayed)
	}
	return dst
}
