package api

import (
	"context"
	"errors"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/api/jsonscan"
	"queend/broker"
)

// recordTrace answers POST /api/v1/traces (docs/rules.md, S8). The message
// need not exist.
func recordTrace(r *request) {
	var e broker.TraceEntry
	err := r.readBody(true, func(key string, v jsonscan.Value) error {
		switch key {
		case "transactionId":
			return readPlainText(key, v, &e.TxnID)
		case "partitionId":
			return readPlainText(key, v, &e.PartitionID)
		case "consumerGroup":
			return readPlainText(key, v, &e.Group)
		case "eventType":
			return readPlainText(key, v, &e.EventType)
		case "data":
			e.Data = v.Raw
		case "traceNames":
			return readTraceNames(v, &e.Names)
		}
		return nil
	})
	switch {
	case err != nil:
		r.badBody(err)
		return
	case e.TxnID == "" || e.PartitionID == "":
		r.badRequest("transactionId and partitionId are required")
		return
	case e.Data == nil:
		r.badRequest("data is required")
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	id, err := r.broker.RecordTrace(ctx, r.tenant, e)
	if err != nil {
		r.refuse(err, "trace")
		return
	}
	r.writeJSON(fasthttp.StatusCreated, func(dst []byte) []byte {
		return append(appendID(append(dst, `{"success":true`...), "traceId", id), '}')
	})
}

// readTraceNames reads a name or an array of names. A number, such as an order id, is a
// name too; null in the array is left out.
func readTraceNames(v jsonscan.Value, names *[]string) error {
	add := func(v jsonscan.Value) error {
		switch v.Kind {
		case jsonscan.String, jsonscan.Number:
			*names = append(*names, scalarText(v))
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
		if i == maxItems {
			return errTooManyItems
		}
		v, err := s.Value()
		if err != nil {
			return err
		}
		return add(v)
	})
}

// listTraces answers GET /api/v1/traces/:pid/:txn.
func listTraces(r *request) {
	b, tenant, pid, txn, page := r.broker, r.tenant, r.param("pid"), r.param("txn"), r.query.optionalPage()
	if r.badQuery() {
		return
	}
	r.stream(fasthttp.StatusOK, "traces", func(ctx context.Context, o *output) error {
		o.text(`{"traces":[`)
		err := b.ScanTraces(ctx, tenant, pid, txn, page, func(t *broker.Trace) error {
			err := o.next()
			o.buf = append(appendTrace(o.buf, t), '}')
			return err
		})
		o.text("]}")
		return err
	})
}

// appendTrace leaves the object open.
func appendTrace(dst []byte, t *broker.Trace) []byte {
	dst = append(dst, `{"id":"`...)
	dst = append(t.ID.Append(dst), '"')
	dst = appendText(dst, "event_type", t.EventType)
	dst = appendRaw(dst, "data", t.Data)
	dst = appendText(dst, "consumer_group", t.Group)
	dst = appendText(dst, "worker_id", t.Worker)
	dst = appendTime(dst, "created_at", t.At, layoutMillis)
	return appendTexts(dst, "trace_names", t.Names)
}

// tracesByName answers GET /api/v1/traces/by-name/:name.
func tracesByName(r *request) {
	limit, offset := r.query.page(100, 10000)
	if r.badQuery() {
		return
	}
	b, tenant, name := r.broker, r.tenant, r.param("name")
	r.stream(fasthttp.StatusOK, "traces", func(ctx context.Context, o *output) error {
		o.text(`{"traces":[`)
		total, err := b.ScanTracesByName(ctx, tenant, name, limit, offset, func(t *broker.Trace) error {
			err := o.next()
			o.buf = appendNamedTrace(o.buf, t)
			return err
		})
		o.buf = appendPage(append(o.buf, ']'), total, limit, offset)
		return err
	})
}

func appendNamedTrace(dst []byte, t *broker.Trace) []byte {
	dst = appendTrace(dst, t)
	dst = appendText(dst, "transaction_id", t.TxnID)
	dst = appendText(dst, "partition_id", t.PartitionID)
	dst = appendText(dst, "queue_name", t.Queue)
	dst = appendText(dst, "partition_name", t.Partition)
	return append(appendNull(dst, "message_payload"), '}')
}

// appendPage closes a listing that has a true count.
func appendPage(dst []byte, total, limit, offset int) []byte {
	dst = appendInt(dst, "total", int64(total))
	dst = strconv.AppendInt(append(dst, `,"pagination":{"limit":`...), int64(limit), 10)
	return append(appendInt(dst, "offset", int64(offset)), "}}"...)
}

// traceNames answers GET /api/v1/traces/names.
func traceNames(r *request) {
	limit, offset := r.query.page(50, 10000)
	if r.badQuery() {
		return
	}
	ctx, cancel := r.statementContext()
	defer cancel()
	page, err := r.broker.TraceNames(ctx, r.tenant, limit, offset)
	if err != nil {
		r.refuse(err, "trace names")
		return
	}
	r.writeJSON(fasthttp.StatusOK, func(dst []byte) []byte {
		dst = append(dst, `{"trace_names":`...)
		dst = appendList(dst, len(page.Names), func(dst []byte, i int) []byte {
			n := &page.Names[i]
			dst = appendString(append(dst, `{"trace_name":`...), n.Name)
			dst = appendInt(dst, "trace_count", int64(n.Traces))
			dst = appendInt(dst, "message_count", int64(n.Messages))
			return append(appendTime(dst, "last_seen", n.LastSeen, layoutMillis), '}')
		})
		return appendPage(dst, page.Total, limit, offset)
	})
}
