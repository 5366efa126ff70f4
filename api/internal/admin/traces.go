package admin

import (
	"context"
	"errors"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/jsonscan"
	"queend/broker"
)

var _ = Routes.Add("POST /api/v1/traces", httpx.ReadWrite, httpx.ByHandler, httpx.Plain(recordTrace))

// recordTrace records a trace of a message, which need not exist (docs/rules/rules.md, S8).
func recordTrace(r *httpx.Request) {
	var e broker.TraceEntry
	err := r.ReadBody(true, func(key string, v jsonscan.Value) error {
		switch key {
		case "transactionId":
			return httpx.ReadPlainText(key, v, &e.TxnID)
		case "partitionId":
			return httpx.ReadPlainText(key, v, &e.PartitionID)
		case "consumerGroup":
			return httpx.ReadPlainText(key, v, &e.Group)
		case "eventType":
			return httpx.ReadPlainText(key, v, &e.EventType)
		case "data":
			e.Data = v.Raw
			return nil
		case "traceNames":
			return readTraceNames(v, &e.Names)
		}
		return httpx.ErrUnknown
	})
	switch {
	case err != nil:
		r.BadBody(err)
		return
	case e.TxnID == "" || e.PartitionID == "":
		r.BadRequest("transactionId and partitionId are required")
		return
	case e.Data == nil:
		r.BadRequest("data is required")
		return
	case !r.MayUsePartition(e.PartitionID, false): // without a partition, a trace belongs to no queue
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	id, err := r.Broker.RecordTrace(ctx, r.Tenant, e)
	if err != nil {
		r.Refuse(err, "trace")
		return
	}
	r.WriteJSON(fasthttp.StatusCreated, func(dst []byte) []byte {
		return append(httpx.AppendID(append(dst, `{"success":true`...), "traceId", id), '}')
	})
}

// readTraceNames reads a name or an array of names. A number, such as an order id, is a
// name too; null in the array is left out.
func readTraceNames(v jsonscan.Value, names *[]string) error {
	add := func(v jsonscan.Value) error {
		switch v.Kind {
		case jsonscan.String, jsonscan.Number:
			*names = append(*names, httpx.ScalarText(v))
		case jsonscan.Null:
		default:
			return errors.New("traceNames must be a string or an array of strings")
		}
		return nil
	}
	if v.Kind != jsonscan.Array {
		return add(v)
	}
	s := v.Scanner()
	return s.Array(func(i int) error {
		if i == httpx.MaxItems {
			return httpx.ErrTooManyItems
		}
		v, err := s.Value()
		if err != nil {
			return err
		}
		return add(v)
	})
}

var _ = Routes.Add("GET /api/v1/traces/:pid/:txn", httpx.ReadOnly, httpx.Filtered, httpx.Plain(listTraces),
	httpx.PageParams)

func listTraces(r *httpx.Request) {
	b, tenant, pid, txn, page := r.Broker, r.Tenant, r.Param("pid"), r.Param("txn"), r.Query.OptionalPage()
	if r.BadQuery() {
		return
	}
	r.Stream(fasthttp.StatusOK, "traces", func(ctx context.Context, o *httpx.Output) error {
		o.Text(`{"traces":[`)
		err := b.ScanTraces(ctx, tenant, pid, txn, page, func(t *broker.Trace) error {
			err := o.Next()
			o.Buf = append(appendTrace(o.Buf, b.Clock(), t), '}')
			return err
		})
		o.Text("]}")
		return err
	})
}

// appendTrace leaves the object open.
func appendTrace(dst []byte, clock broker.Clock, t *broker.Trace) []byte {
	dst = append(dst, `{"id":"`...)
	dst = append(t.ID.Append(dst), '"')
	dst = httpx.AppendText(dst, "event_type", t.EventType)
	dst = httpx.AppendRaw(dst, "data", t.Data)
	dst = httpx.AppendText(dst, "consumer_group", t.Group)
	dst = httpx.AppendText(dst, "worker_id", t.Worker)
	dst = httpx.AppendTime(dst, "created_at", clock.Wall(t.At), httpx.LayoutMillis)
	return httpx.AppendTexts(dst, "trace_names", t.Names)
}

var _ = Routes.Add("GET /api/v1/traces/by-name/:name", httpx.ReadOnly, httpx.Filtered, httpx.Plain(tracesByName),
	httpx.PageParams)

func tracesByName(r *httpx.Request) {
	limit, offset := r.Query.Page(100, 10000)
	if r.BadQuery() {
		return
	}
	b, tenant, name := r.Broker, r.Tenant, r.Param("name")
	r.Stream(fasthttp.StatusOK, "traces", func(ctx context.Context, o *httpx.Output) error {
		o.Text(`{"traces":[`)
		total, err := b.ScanTracesByName(ctx, tenant, name, limit, offset, func(t *broker.Trace) error {
			err := o.Next()
			o.Buf = appendNamedTrace(o.Buf, b.Clock(), t)
			return err
		})
		o.Buf = appendPage(append(o.Buf, ']'), total, limit, offset)
		return err
	})
}

func appendNamedTrace(dst []byte, clock broker.Clock, t *broker.Trace) []byte {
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

var _ = Routes.Add("GET /api/v1/traces/names", httpx.ReadOnly, httpx.Filtered, httpx.Plain(traceNames),
	httpx.PageParams)

func traceNames(r *httpx.Request) {
	limit, offset := r.Query.Page(50, 10000)
	if r.BadQuery() {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	page, err := r.Broker.TraceNames(ctx, r.Tenant, limit, offset)
	if err != nil {
		r.Refuse(err, "trace names")
		return
	}
	r.WriteJSON(fasthttp.StatusOK, func(dst []byte) []byte {
		dst = append(dst, `{"trace_names":`...)
		dst = httpx.AppendList(dst, len(page.Names), func(dst []byte, i int) []byte {
			n := &page.Names[i]
			dst = httpx.AppendString(append(dst, `{"trace_name":`...), n.Name)
			dst = httpx.AppendInt(dst, "trace_count", int64(n.Traces))
			dst = httpx.AppendInt(dst, "message_count", int64(n.Messages))
			return append(httpx.AppendTime(dst, "last_seen", r.Clock().Wall(n.LastSeen), httpx.LayoutMillis), '}')
		})
		return appendPage(dst, page.Total, limit, offset)
	})
}
