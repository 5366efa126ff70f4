package data

import (
	"fmt"
	"strconv"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/kvapi"
	"queend/api/internal/timerapi"
	"queend/api/jsonscan"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/timer"
)

// readRider consumes the member kv, timers or positions of a transaction (X1).
func readRider(s *jsonscan.Scanner, name string, top httpx.Place, b *broker.Broker, riders *broker.Riders) (err error) {
	switch kind := s.Kind(); {
	case kind == jsonscan.Null:
	case kind != jsonscan.Array:
		err = fmt.Errorf("%s must be an array", name)
	case name == "kv":
		maxOps, maxKeys := b.KV.Limits(true)
		riders.KV, err = kvapi.ReadOperations(s, top.In("kv"), maxOps, maxKeys)
	case name == "timers":
		riders.Timers, err = timerapi.ReadOperations(s, top.In("timers"), b.Engine.Config.TimersMaxOps)
	default:
		riders.Positions, err = readPositions(s, top.In("positions"))
	}
	return err
}

func countRiders(riders *broker.Riders) int {
	return len(riders.KV) + len(riders.Timers) + len(riders.Positions)
}

func mayRide(r *httpx.Request, riders *broker.Riders) bool {
	return kvapi.MayUse(r, riders.KV) && kvapi.Reserve(r, riders.KV) &&
		mayUseAll(r, riders.Timers, func(op *timer.Op) string { return op.Queue }) &&
		mayUseAll(r, riders.Positions, func(p *consume.Position) string { return p.Queue })
}

// rejectRider responds to an invalid rider in the shape of a failed transaction (X9). A rate, the bound
// of the store or a switch gets the answer of the rider's own route (X10).
func rejectRider(r *httpx.Request, rejected *engine.Rejection) {
	status, reason := fasthttp.StatusBadRequest, rejected.Reason
	switch {
	case rejected.Code == engine.CodeKVBadRequest, reason == "kv_key_too_large", reason == "kv_value_too_large":
		status = httpx.RejectionStatus(rejected.Code)
	case rejected.Code == engine.CodeHorizonExceeded:
		reason = string(rejected.Code)
	case reason == "timers_server_owned_field", reason == "timers_too_many_ops", reason == "timers_payload_too_large":
	case reason == "timers_encrypted_conflict":
		status, reason = fasthttp.StatusOK, "bad_request"
	case reason == "timers_call_too_large":
		status, reason = fasthttp.StatusOK, "too_large"
	case rejected.Code == engine.CodeTimersBadRequest:
		reason = "bad_request"
	default:
		r.Reject(rejected)
		return
	}
	r.Code = string(rejected.Code)
	failTransaction(r, status, reason, rejected.Detail)
}

// transactionAnswer is a transaction with its results, which share one index (X4).
type transactionAnswer struct {
	consume.TxnOutcome
	clock      broker.Clock
	operations int
	counts     bool // the results of the operations are counted, not listed
	riders     broker.Riders
	ridden     broker.RiderResults
}

// changes returns the administrative changes of the riders. err is that of the transaction.
func (a *transactionAnswer) changes(r *httpx.Request, err error) []httpx.Change {
	if countRiders(&a.riders) == 0 || err == nil && !a.Success {
		return nil
	}
	return append(kvapi.Changes(r, a.riders.KV, &a.ridden.KV, err), timerapi.Changes(r, a.riders.Timers, a.ridden.Timers, err)...)
}

// unlisted returns how many results at the start are left out.
func (a *transactionAnswer) unlisted() int {
	if a.counts {
		return a.operations
	}
	return 0
}

// count returns how many results are listed.
func (a *transactionAnswer) count() int {
	if !a.Success {
		return 0
	}
	return a.operations + countRiders(&a.riders) - a.unlisted()
}

func (a *transactionAnswer) appendResult(dst []byte, listed int) []byte {
	index := a.unlisted() + listed
	if index < a.operations {
		return appendTxnResult(dst, index, &a.Results[index])
	}
	open := func(kind string, i int) []byte {
		dst = strconv.AppendInt(append(dst, `{"index":`...), int64(index), 10)
		return httpx.AppendInt(httpx.AppendText(dst, "type", kind), "opIndex", int64(i))
	}
	i := index - a.operations
	if i < len(a.riders.KV) {
		return append(kvapi.AppendResult(open("kv", i), a.clock, &a.riders.KV[i], &a.ridden.KV.Results[i]), '}')
	}
	if i -= len(a.riders.KV); i < len(a.riders.Timers) {
		return append(timerapi.AppendResult(open("timer", i), &a.ridden.Timers[i]), '}')
	}
	return append(open("position", i-len(a.riders.Timers)), `,"success":true}`...)
}

func (a *transactionAnswer) append(dst []byte) []byte {
	return append(httpx.AppendList(a.appendHead(dst), a.count(), a.appendResult), '}')
}

// appendHead appends all that precedes the array of results.
func (a *transactionAnswer) appendHead(dst []byte) []byte {
	dst = append(dst, `{"transactionId":"`...)
	dst = httpx.AppendBool(append(a.ID.Append(dst), '"'), "success", a.Success)
	if !a.Success {
		dst = httpx.AppendText(httpx.AppendText(dst, "reason", a.Reason), "error", a.Error)
	}
	if lost := a.ridden.KV.Lost; lost >= 0 {
		dst = kvapi.AppendLost(httpx.AppendBool(dst, "ok", false), a.operations+lost, &a.ridden.KV.Results[lost])
	}
	if a.Success && a.counts {
		dst = appendTxnCounts(dst, a.Results)
	}
	return httpx.AppendKey(dst, "results")
}
