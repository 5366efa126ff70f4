// Package timerapi handles the routes of timers, and reads and writes the timer rider of a transaction.
package timerapi

import (
	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/timer"
)

// Routes has the routes of this package. Each is added beside its handler.
var Routes httpx.Table

var _ = Routes.Add("POST /api/v1/timers", httpx.WriteOnly, httpx.ByHandler, httpx.Plain(serveBatch), httpx.FamilyTimers,
	httpx.Batches, httpx.Audit{Actions: "timer.schedule timer.cancel"})

func serveBatch(r *httpx.Request) {
	ops, err := decodeBody(r.JSONBody(), r.Top(), r.Broker.Engine.Config.TimersMaxOps)
	if err != nil {
		r.Reject(err)
		return
	}
	for i := range ops {
		if !r.MayUse(ops[i].Queue) {
			return
		}
	}
	results, err := r.Broker.Timers.Apply(r.Server.Statements.For(r), r.Tenant, r.Producer, ops)
	if !conclude(r, ops, results, err) {
		return
	}
	r.WriteJSON(200, func(dst []byte) []byte {
		dst = httpx.AppendList(append(dst, `{"results":`...), len(results), func(dst []byte, i int) []byte {
			return appendObject(dst, &results[i])
		})
		return append(dst, '}')
	})
}

var _ = Routes.Add("DELETE /api/v1/timers/:queue/*timerKey", httpx.ReadWrite, httpx.ByPath, httpx.Plain(cancelOne),
	httpx.FamilyTimers, httpx.Params("txn"), httpx.Audit{Actions: "timer.cancel"})

func cancelOne(r *httpx.Request) {
	op := timer.Op{Cancel: true, Queue: r.Param("queue"), Key: r.Rest()}
	if r.Query.Has("txn") {
		op.TxnID = append([]byte{}, r.Query.Args.Peek("txn")...)
	}
	result, err := r.Broker.Timers.Cancel(r.Server.Statements.For(r), r.Tenant, op.Queue, op.Key, op.TxnID)
	if !conclude(r, []timer.Op{op}, []timer.Result{result}, err) {
		return
	}
	r.WriteJSON(200, func(dst []byte) []byte { return appendObject(dst, &result) })
}

// conclude audits a call. It returns false if it has written an error response.
func conclude(r *httpx.Request, ops []timer.Op, results []timer.Result, err error) bool {
	if err != nil {
		r.Reject(err)
	}
	audited := r.AuditChanges(Changes(r, ops, results, err))
	return err == nil && audited
}

// AppendResult appends the members of a result to an object that has others already.
func AppendResult(dst []byte, res *timer.Result) []byte {
	dst = httpx.AppendBool(dst, "ok", res.Status != timer.Absent)
	dst = httpx.AppendText(dst, "status", string(res.Status))
	dst = httpx.AppendText(dst, "queue", res.Queue)
	dst = httpx.AppendText(dst, "timerKey", res.Key)
	dst = httpx.AppendTextIf(dst, "txn", res.TxnID != nil, res.TxnID)
	if res.MessageID.IsZero() {
		return dst
	}
	return httpx.AppendTime(httpx.AppendID(dst, "messageId", res.MessageID), "deliverAt", res.DeliverAt,
		wire.LayoutMicros)
}

// appendObject appends a result as an object of its own.
func appendObject(dst []byte, res *timer.Result) []byte {
	start := len(dst)
	dst = AppendResult(dst, res)
	dst[start] = '{' // in place of the first comma
	return append(dst, '}')
}
