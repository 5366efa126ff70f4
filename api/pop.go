package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"queend/broker"
)

// popQueue, popPartition and popDiscover answer the three pop routes
// (docs/rules.md, S4).
func popQueue(r *request) {
	pop(r, broker.PopRequest{Queue: r.param("queue")})
}

func popPartition(r *request) {
	pop(r, broker.PopRequest{Queue: r.param("queue"), Pinned: true, Partition: r.param("partition")})
}

func popDiscover(r *request) {
	pop(r, broker.PopRequest{
		Discovery: true, Namespace: r.query.text("namespace", ""), Task: r.query.text("task", ""),
	})
}

// popMargin is what a pop may take beyond its own time-out before its
// deadline passes.
const popMargin = 5 * time.Second

func pop(r *request, req broker.PopRequest) {
	readPop(r, &req)
	if err := r.query.err(); err != nil {
		writePopError(r, fasthttp.StatusBadRequest, string(broker.CodeBadRequest), err.Error())
		return
	}
	if pollAbandoned(r, &req) {
		r.noContent(emptyHeader, string(broker.EmptyNothing))
		return
	}
	r.popTimeout = time.Duration(max(req.TimeoutMS, 0))*time.Millisecond + r.server.pushTimeout + popMargin
	if r.turn != nil {
		beginPoll(r, req)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.popTimeout)
	defer cancel()
	res, err := r.broker.Pop(ctx, req)
	respondPop(r, &req, res, err)
}

// beginPoll is pop for a request of express. The answer comes later if there are no
// messages yet.
func beginPoll(r *request, req broker.PopRequest) {
	q := &poll{req: req}
	if c := r.loopConn; req.Wait && req.AutoAck { // what it takes cannot be given back
		q.req.StillThere = func() bool { return !c.HungUp() }
	}
	var err error
	if q.Poll, err = r.turn.Pop(&q.req, r.loopConn.Wake); err != nil {
		popFailed(r, err)
		return
	}
	if res, done, err := r.turn.Next(q.Poll); done {
		respondPop(r, &q.req, res, err)
		return
	}
	r.id() // its context will be that of another request
	q.request = *r
	q.path = string(r.ctx.URI().PathOriginal())
	clientOf(r).poll = q
}

// respondPop answers with what a pop has found.
func respondPop(r *request, req *broker.PopRequest, res *broker.PopResult, err error) {
	if err != nil {
		popFailed(r, err)
		return
	}
	if len(res.Messages) == 0 {
		popEmpty(r, req, res)
		return
	}
	if !res.LeaseID.IsZero() && pollAbandoned(r, req) {
		r.broker.GiveBack(context.Background(), res)
		r.noContent(emptyHeader, string(broker.EmptyNothing))
		return
	}
	r.leased = req.Wait && !res.LeaseID.IsZero()
	onWriteFailure(r, func() { r.broker.GiveBack(context.Background(), res) })
	r.writeJSON(200, func(dst []byte) []byte { return appendPop(dst, req, res) })
}

// pollAbandoned reports whether the client of a long poll has hung up by now (R11).
// Writing to it would not fail: the system takes the bytes all the same.
func pollAbandoned(r *request, req *broker.PopRequest) bool { return req.Wait && r.clientGone() }

// readPop reads the parameters. An absent and a zero batch differ: below 1
// means 1.
func readPop(r *request, req *broker.PopRequest) {
	q := &r.query
	req.Tenant = r.tenant
	if q.has("where") { // ignoring it would deliver, and consume, what the client has filtered out
		q.reject("where", "filters are not supported by this broker")
	}
	if q.has("batch") {
		req.Batch = int(min(max(q.int("batch", 1), 1), 1<<30))
	}
	if q.has("partitions") {
		req.Partitions = int(min(max(q.int("partitions", 1), 1), 1<<30))
	}
	req.Wait = q.bool("wait", false)
	req.TimeoutMS = min(max(q.int("timeout", 0), 0), 60000)
	auto, commit := q.bool("autoAck", false), q.bool("commitOnDelivery", false)
	req.AutoAck = auto || commit
	req.LeaseSeconds = max(q.int("leaseSeconds", 0), 0)
	req.Group = q.text("consumerGroup", "")
	req.Mode = q.text("subscriptionMode", "")
	req.From = q.text("subscriptionFrom", "")
	req.Conflation = q.bool("conflation", false)
	req.Autopilot = q.bool("autopilot", false)
	if req.Wait && r.turn == nil {
		req.Watch = r.watchHangup
		req.StillThere = func() bool { return !r.clientGone() }
	}
	if req.Wait {
		r.requestedWait = maxDeadline.Microseconds()
		if req.TimeoutMS > 0 {
			r.requestedWait = req.TimeoutMS * broker.Millisecond
		}
	}
}

// writePopError answers in the error shape of pops.
func writePopError(r *request, status int, code, text string) {
	r.code = code
	r.writeJSON(status, func(dst []byte) []byte {
		dst = append(dst, `{"success":false`...)
		dst = appendText(dst, "error", text)
		dst = appendText(dst, "code", code)
		return append(dst, `,"messages":[]}`...)
	})
}

func popFailed(r *request, err error) {
	status, code, text := r.classify(err, "pop")
	if status == fasthttp.StatusInternalServerError {
		text = "pop failed"
	}
	writePopError(r, status, code, text)
}

// popEmpty answers 204 with the reason (A8), or the bodies that conflation
// asks for (docs/rules.md, S4 and S20).
func popEmpty(r *request, req *broker.PopRequest, res *broker.PopResult) {
	switch {
	case res.Empty == broker.EmptyPaused && req.Conflation:
		r.setHeader(emptyHeader, string(res.Empty))
		r.writeJSON(200, func(dst []byte) []byte { return append(dst, `{"messages":[],"paused":true,"conflation":true}`...) })
	case res.Empty != broker.EmptyPaused && (res.Conflation || res.Conflict):
		r.setHeader(emptyHeader, string(res.Empty))
		r.writeJSON(200, func(dst []byte) []byte {
			dst = append(dst, `{"success":true`...)
			dst = appendText(dst, "queue", req.Queue)
			dst = append(dst, `,"partition":null,"partitionId":null,"leaseId":""`...)
			dst = appendText(dst, "consumerGroup", res.Group)
			dst = append(dst, `,"messages":[],"partitionsClaimed":0`...)
			return append(appendConflation(dst, res), '}')
		})
	default:
		reason := res.Empty
		if reason == "" {
			reason = broker.EmptyNothing
		}
		r.noContent(emptyHeader, string(reason))
	}
}

// emptyHeader says why a pop is empty.
const emptyHeader = "X-Queen-Empty"

func appendConflation(dst []byte, res *broker.PopResult) []byte {
	if res.Conflation {
		dst = appendBool(dst, "conflation", true)
	}
	if res.Conflict {
		dst = appendBool(dst, "conflationConflict", true)
	}
	return dst
}

// deliveredBytes is about what a message takes in the answer beside its payload.
const deliveredBytes = 512

func appendPop(dst []byte, req *broker.PopRequest, res *broker.PopResult) []byte {
	first := &res.Messages[0]
	size := deliveredBytes * len(res.Messages)
	for i := range res.Messages {
		m := &res.Messages[i]
		size += len(m.Payload) + len(m.Headers) + len(m.TxnID)
	}
	dst = slices.Grow(dst, size)
	dst = append(dst, `{"success":true`...)
	dst = appendText(dst, "queue", req.Queue)
	dst = appendText(dst, "partition", first.Partition)
	dst = appendID(dst, "partitionId", first.PartitionUUID)
	dst = appendIDOrEmpty(dst, "leaseId", res.LeaseID)
	dst = appendText(dst, "consumerGroup", res.Group)
	dst = appendKey(dst, "messages")
	var done previousMessage
	dst = appendList(dst, len(res.Messages), func(dst []byte, i int) []byte {
		return done.appendDelivered(dst, &res.Messages[i], res)
	})
	dst = appendInt(dst, "partitionsClaimed", int64(res.Claimed))
	dst = appendConflation(dst, res)
	if a := res.Autopilot; a != nil {
		dst = fmt.Appendf(dst, `,"autopilot":{"partitions":%d,"batch":%d,"waitMs":%d}`, a.Partitions, a.Batch, a.WaitMS)
	}
	return append(dst, '}')
}

// previousMessage remembers what the message before has in the answer, for what the
// next one has in common with it.
type previousMessage struct {
	message *broker.Delivered // nil: there is none before
	origin  span              // from createdAt to partition
	lease   span              // from leaseId to deliveryAttempt
}

// span is a part of the answer.
type span struct{ from, to int }

// appendDelivered writes a message. Of a batch, most have time, partition and
// attempt in common.
func (w *previousMessage) appendDelivered(dst []byte, m *broker.Delivered, res *broker.PopResult) []byte {
	dst = append(dst, `{"id":"`...)
	dst = append(m.ID.Append(dst), '"')
	dst = appendText(dst, "transactionId", m.TxnID)
	dst = appendIDOrNull(dst, "traceId", m.TraceID)
	dst = appendRaw(dst, "data", m.Payload)
	if m.HasProducer {
		dst = appendText(dst, "producerSub", m.Producer)
	} else {
		dst = appendNull(dst, "producerSub")
	}
	before := w.message
	w.message = m
	at := len(dst)
	if before != nil && before.Time == m.Time && before.PartitionUUID == m.PartitionUUID {
		dst = append(dst, dst[w.origin.from:w.origin.to]...)
	} else {
		dst = appendTime(dst, "createdAt", m.Time, layoutMicros)
		dst = appendText(dst, "queue", m.Queue)
		dst = appendID(dst, "partitionId", m.PartitionUUID)
		dst = appendText(dst, "partition", m.Partition)
	}
	w.origin = span{at, len(dst)}
	dst = appendInt(dst, "offset", int64(m.Offset))
	at = len(dst)
	if before != nil && before.Attempt == m.Attempt {
		dst = append(dst, dst[w.lease.from:w.lease.to]...)
	} else {
		dst = appendIDOrEmpty(dst, "leaseId", res.LeaseID)
		dst = appendText(dst, "consumerGroup", res.Group)
		dst = appendInt(dst, "deliveryAttempt", int64(m.Attempt))
	}
	w.lease = span{at, len(dst)}
	if m.Headers != nil {
		dst = appendRaw(dst, "headers", m.Headers)
	}
	return append(dst, '}')
}

// onWriteFailure has undo called if the answer of this request cannot be written:
// what it gave out goes back (R11). The call comes from the connection's own
// goroutine, at most once.
func onWriteFailure(r *request, undo func()) {
	if r.loopConn != nil {
		clientOf(r).undo = undo
		return
	}
	if c := underlying(r.ctx.Conn()); c != nil {
		c.undo = undo
	}
}
