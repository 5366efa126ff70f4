package adminapi

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/inspect"
)

type traceBody struct {
	TxnID       httpx.Text      `json:"transactionId"`
	PartitionID httpx.Text      `json:"partitionId"`
	Data        json.RawMessage `json:"data"`
	Group       httpx.Text      `json:"consumerGroup,omitempty"`
	Event       httpx.Text      `json:"eventType,omitempty"`
	Names       nameList        `json:"traceNames,omitempty" schema:"any"`
}

var _ = Routes.Add("POST /api/v1/traces", httpx.ReadWrite, httpx.ByHandler, httpx.AnswerBody("trace", recordTrace),
	httpx.OptionalBody)

// recordTrace records a trace of a message, which need not exist (docs/rules/rules.md, S8).
func recordTrace(ctx context.Context, r *httpx.Request, body *traceBody) (httpx.Appended, error) {
	e := inspect.TraceEntry{
		TxnID: string(body.TxnID), PartitionID: string(body.PartitionID), Data: body.Data,
		Group: string(body.Group), EventType: string(body.Event), Names: body.Names,
	}
	switch {
	case e.TxnID == "" || e.PartitionID == "":
		return nil, httpx.Invalid("transactionId and partitionId are required")
	case e.Data == nil:
		return nil, httpx.Invalid("data is required")
	case !r.MayUsePartition(e.PartitionID, false): // without a partition, a trace belongs to no queue
		return nil, httpx.ErrResponded
	}
	id, err := r.Broker.Telemetry.RecordTrace(ctx, r.Tenant, e)
	if err != nil {
		return nil, err
	}
	r.Ctx.SetStatusCode(fasthttp.StatusCreated)
	return func(dst []byte) []byte {
		return append(httpx.AppendID(append(dst, `{"success":true`...), "traceId", id), '}')
	}, nil
}

// nameList is a name or an array of names. A number, such as an order id, is a
// name too; null in the array is left out.
type nameList []string

func (names *nameList) Decode(f httpx.Field) error {
	add := func(_ int, v jsonscan.Value) error {
		switch v.Kind {
		case jsonscan.String, jsonscan.Number:
			*names = append(*names, httpx.ScalarText(v))
		case jsonscan.Null:
		default:
			return errors.New("traceNames must be a string or an array of strings")
		}
		return nil
	}
	if f.Value.Kind != jsonscan.Array {
		return add(0, f.Value)
	}
	return httpx.ReadArray(new(f.Value.Scanner()), httpx.MaxItems, httpx.ErrTooManyItems, add)
}

var _ = Routes.Add("GET /api/v1/traces/:pid/:txn", httpx.ReadOnly, httpx.Filtered, httpx.Plain(listTraces),
	httpx.PageParams)

func listTraces(r *httpx.Request) {
	b, tenant, pid, txn, page := r.Broker, r.Tenant, r.Param("pid"), r.Param("txn"), r.Query.OptionalPage()
	r.Stream("traces", func(ctx context.Context, o *httpx.Output) error {
		o.Text(`{"traces":[`)
		err := b.Telemetry.ScanTraces(ctx, tenant, pid, txn, page, func(t *inspect.Trace) error {
			err := o.Next()
			o.Buf = append(appendTrace(o.Buf, b.Clock(), t), '}')
			return err
		})
		o.Text("]}")
		return err
	})
}

// appendTrace leaves the object open.
func appendTrace(dst []byte, clock broker.Clock, t *inspect.Trace) []byte {
	dst = append(dst, `{"id":"`...)
	dst = append(t.ID.Append(dst), '"')
	dst = httpx.AppendText(dst, "event_type", t.EventType)
	dst = httpx.AppendRaw(dst, "data", t.Data)
	dst = httpx.AppendText(dst, "consumer_group", t.Group)
	dst = httpx.AppendText(dst, "worker_id", t.Worker)
	dst = httpx.AppendTime(dst, "created_at", clock.Wall(t.At), wire.LayoutMillis)
	return httpx.AppendTexts(dst, "trace_names", t.Names)
}

var _ = Routes.Add("GET /api/v1/traces/by-name/:name", httpx.ReadOnly, httpx.Filtered, httpx.Plain(tracesByName),
	httpx.PageParams)

func tracesByName(r *httpx.Request) {
	limit, offset := r.Query.Page(100, 10000)
	b, tenant, name := r.Broker, r.Tenant, r.Param("name")
	r.Stream("traces", func(ctx context.Context, o *httpx.Output) error {
		o.Text(`{"traces":[`)
		total, err := b.Telemetry.ScanTracesByName(ctx, tenant, name, limit, offset, func(t *inspect.Trace) error {
			err := o.Next()
			o.Buf = appendNamedTrace(o.Buf, b.Clock(), t)
			return err
		})
		o.Buf = appendPage(append(o.Buf, ']'), total, limit, offset)
		return err
	})
}

func appendNamedTrace(dst []byte, clock broker.Clock, t *inspect.Trace) []byte {
	dst = appendTrace(dst, clock, t)
	dst = httpx.AppendText(dst, "transaction_id", t.TxnID)
	dst = httpx.AppendText(dst, "partition_id", t.PartitionID)
	dst = httpx.AppendText(dst, "queue_name", t.Queue)
	dst = httpx.AppendText(dst, "partition_name", t.Partition)
	return append(httpx.AppendNull(dst, "message_payload"), '}')
}

// appendPage appends the total and the pagination of a listing, and closes its object.
func appendPage(dst []byte, total, limit, offset int) []byte {
	dst = httpx.AppendInt(dst, "total", int64(total))
	dst = strconv.AppendInt(append(dst, `,"pagination":{"limit":`...), int64(limit), 10)
	return append(httpx.AppendInt(dst, "offset", int64(offset)), "}}"...)
}

var _ = Routes.Add("GET /api/v1/traces/names", httpx.ReadOnly, httpx.Filtered, httpx.Answer("trace names", traceNames),
	httpx.Bulky, httpx.PageParams)

func traceNames(ctx context.Context, r *httpx.Request) (httpx.Appended, error) {
	limit, offset := r.Query.Page(50, 10000)
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	page, err := r.Broker.Telemetry.TraceNames(ctx, r.Tenant, limit, offset)
	if err != nil {
		return nil, err
	}
	return func(dst []byte) []byte {
		dst = append(dst, `{"trace_names":`...)
		dst = httpx.AppendList(dst, len(page.Names), func(dst []byte, i int) []byte {
			n := &page.Names[i]
			dst = httpx.AppendString(append(dst, `{"trace_name":`...), n.Name)
			dst = httpx.AppendInt(dst, "trace_count", int64(n.Traces))
			dst = httpx.AppendInt(dst, "message_count", int64(n.Messages))
			return append(httpx.AppendTime(dst, "last_seen", r.Clock().Wall(n.LastSeen), wire.LayoutMillis), '}')
		})
		return appendPage(dst, page.Total, limit, offset)
	}, nil
}
