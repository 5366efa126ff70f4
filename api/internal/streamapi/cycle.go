package streamapi

import (
	"cmp"
	"context"
	"strconv"

	"queend/api/internal/httpx"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/stream"
)

var _ = Routes.Add("POST /streams/v1/cycle", httpx.ReadWrite, httpx.ByHandler, httpx.Answer("cycle", runCycle),
	httpx.Awaits|httpx.ManyItems)

func runCycle(_ context.Context, r *httpx.Request) (httpx.Streamed, error) {
	c, err := decodeCycle(r.JSONBody(), r.Top())
	if err = cmp.Or(err, r.Mistake()); err != nil {
		return nil, httpx.Invalid(err.Error())
	}
	if !mayCycle(r, c) {
		return nil, httpx.ErrResponded
	}
	ctx, cancel := r.StatementContext() // a large body takes long to decode, which must not count
	defer cancel()
	out, err := r.Broker.Streams.Cycle(ctx, r.Tenant, r.Producer, c)
	if err != nil {
		return nil, err
	}
	head, tail := appendCycleHead(nil, c, &out), appendAckResult([]byte("]"), c.Ack, out.Status)
	return func(_ context.Context, o *httpx.Output) error {
		o.Buf = head
		for i := range out.Pushes {
			if err := o.Next(); err != nil {
				return err
			}
			o.Buf = appendPushResult(o.Buf, i, &out.Pushes[i])
		}
		o.Buf = append(append(o.Buf, tail...), '}')
		return nil
	}, nil
}

// mayCycle checks the source partition and the sinks against the token's queues claim. It returns
// false if it has written an error response.
func mayCycle(r *httpx.Request, c *stream.Cycle) bool {
	for i := range c.Pushes {
		if !r.MayUse(c.Pushes[i].Queue) {
			return false
		}
	}
	return r.MayUsePartition(c.Partition, true)
}

// appendCycleHead appends the response up to its first push result (ST43, ST44).
func appendCycleHead(dst []byte, c *stream.Cycle, out *consume.CycleOutcome) []byte {
	dst = strconv.AppendBool(append(dst, `{"success":`...), out.Status != consume.CycleRefused)
	if out.Status == consume.CycleRefused {
		dst = httpx.AppendText(dst, "error", out.Error)
	}
	dst = httpx.AppendText(dst, "query_id", c.Query)
	dst = httpx.AppendText(dst, "partition_id", c.Partition)
	dst = httpx.AppendTextOrNull(dst, "queueName", out.Queue)
	applied := 0
	if out.Status == consume.CycleCommitted {
		applied = len(c.Ops)
	}
	dst = httpx.AppendInt(dst, "state_ops_applied", int64(applied))
	return append(httpx.AppendKey(dst, "push_results"), '[')
}

// appendPushResult appends the result of one item (ST32).
func appendPushResult(dst []byte, i int, p *consume.CyclePush) []byte {
	dst = strconv.AppendInt(append(dst, `{"index":`...), int64(i), 10)
	dst = httpx.AppendText(dst, "transaction_id", p.TxnID)
	dst = httpx.AppendID(dst, "message_id", p.ID)
	dst = httpx.AppendText(dst, "queueName", p.Queue)
	if p.Status == produce.PushDuplicate {
		return append(httpx.AppendText(dst, "status", "duplicate"), '}')
	}
	dst = httpx.AppendText(dst, "status", "queued")
	dst = httpx.AppendID(dst, "partition_id", p.Partition)
	return append(httpx.AppendIDOrNull(dst, "trace_id", p.TraceID), '}')
}

// appendAckResult appends the member ack_result (ST40, ST42, ST45).
func appendAckResult(dst []byte, ack *consume.CycleAck, status consume.CycleStatus) []byte {
	if ack == nil || status == consume.CycleRefused {
		return httpx.AppendNull(dst, "ack_result")
	}
	count := ack.Count
	if ack.DeadLetter || status == consume.CycleRepeated {
		count = 0
	}
	dst = append(httpx.AppendKey(dst, "ack_result"), `{"success":true`...)
	dst = httpx.AppendInt(dst, "count", count)
	dst = httpx.AppendBool(dst, "lease_released", !ack.KeepLease && !ack.DeadLetter)
	return append(httpx.AppendBool(dst, "dlq", ack.DeadLetter), '}')
}
