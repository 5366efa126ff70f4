package data

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/queue/consume"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// popParams are the parameters of all three pop routes (docs/rules/rules.md, S4).
const popParams httpx.Params = "batch:integer partitions:integer wait:boolean timeout:integer autoAck:boolean " +
	"commitOnDelivery:boolean leaseSeconds:integer consumerGroup subscriptionMode subscriptionFrom " +
	"conflation:boolean autopilot:boolean worker perPartition:integer where"

var _ = Routes.Add("GET /api/v1/pop/queue/:queue", httpx.ReadWrite, httpx.ByPath, httpx.Plain(popQueue),
	httpx.FastPath|httpx.Awaits|httpx.Claims, httpx.TraitsFunc(popTraits),
	popParams+" preset concurrency:integer asWorker:boolean")

func popQueue(r *httpx.Request) {
	pop(r, consume.PopRequest{
		Queue: r.Param("queue"), Jobs: r.Query.AsksForJobs(), Concurrent: r.Query.Int("concurrency", 1) > 1,
		AsWorker: r.Query.Bool("asWorker", false),
	})
}

var _ = Routes.Add("GET /api/v1/pop/queue/:queue/partition/:partition", httpx.ReadWrite, httpx.ByPath,
	httpx.Plain(popPartition), httpx.FastPath|httpx.Awaits|httpx.Claims, httpx.TraitsFunc(popTraits),
	popParams+" preset asWorker:boolean")

func popPartition(r *httpx.Request) {
	pop(r, consume.PopRequest{
		Queue: r.Param("queue"), Jobs: r.Query.AsksForJobs(), Pinned: true, Partition: r.Param("partition"),
		AsWorker: r.Query.Bool("asWorker", false),
	})
}

var _ = Routes.Add("GET /api/v1/pop", httpx.ReadWrite, httpx.Filtered, httpx.Plain(popDiscover),
	httpx.FastPath|httpx.Awaits|httpx.Claims, httpx.TraitsFunc(popTraits), popParams+" namespace task byPriority:boolean")

func popDiscover(r *httpx.Request) {
	pop(r, consume.PopRequest{
		Discovery: true, Namespace: r.Query.Text("namespace", ""), Task: r.Query.Text("task", ""), Scope: r.Scope(),
		ByPriority: r.Query.Bool("byPriority", false),
	})
}

// popTraits describes a pop. It leaves invalid parameters to the handler.
func popTraits(r *httpx.Request) httpx.Traits {
	q := httpx.Query{Args: r.Query.Args}
	asked := time.Duration(popTimeoutMS(&q)) * time.Millisecond
	t := httpx.Traits{Timeout: asked + r.Server.PushTimeout + popMargin, Leases: !autoAck(&q), Refuse: popFailed}
	if q.Bool("wait", false) {
		t.Wait, t.Abandon, t.Abandoned = cmp.Or(asked, r.Server.PushTimeout), abandonUnread, AnsweredAsAbandoned
	}
	return t
}

// popMargin is added to a pop's requested wait and the push timeout to give its deadline.
const popMargin = 5 * time.Second

func pop(r *httpx.Request, req consume.PopRequest) {
	readPop(r, &req)
	err := r.Query.Err()
	if err == nil && r.SentWhere {
		err = httpx.CheckFilter(req.Where, req.Queue)
	}
	if err != nil {
		popFailed(r, err)
		return
	}
	if pollAbandoned(r, &req) {
		AbandonPoll(r)
		return
	}
	r.PopTimeout = time.Duration(max(req.TimeoutMS, 0))*time.Millisecond + r.Server.PushTimeout + popMargin
	if r.Batch != nil {
		BeginPoll(r, req, respondPop)
		return
	}
	ctx, cancel := context.WithTimeout(r.Metered(context.Background()), r.TimeLeft(r.PopTimeout))
	defer cancel()
	if req.Wait {
		req.TimeoutMS = r.WaitLeft(req.TimeoutMS)
	}
	res, err := r.Broker.Consumer.Pop(ctx, req)
	respondPop(r, &req, res, err)
}

// PopResponder writes the response for the result of a pop. If the pop was parked, r is a copy of its request
// without the head and the body.
type PopResponder func(r *httpx.Request, req *consume.PopRequest, res *consume.PopResult, err error)

// BeginPoll is pop on the fast path. If it has to wait for messages, it parks the request and
// FastPath.Resume responds later. A member of a cluster leaves that to a goroutine, which can take
// the request to the next leader. So does a multiplexed connection.
func BeginPoll(r *httpx.Request, req consume.PopRequest, respond PopResponder) {
	q := &poll{req: req, respond: respond}
	q.req.Context = r.Metered(context.Background())
	onWake := func() {}
	if c := r.LoopConn; c != nil {
		onWake = c.Wake
		if req.Wait && req.AutoAck { // auto-acked messages cannot be released again
			q.req.StillThere = func() bool { return !c.HungUp() }
		}
	}
	var err error
	if q.Poll, err = r.Batch.Pop(&q.req, onWake); err != nil {
		respond(r, &q.req, nil, err)
		return
	}
	if r.Server.Member.Load() != nil || r.Call != nil {
		q.Once()
	}
	if res, done, err := r.Batch.Next(q.Poll); done {
		if r.MustWait = err == engine.ErrMustWait; !r.MustWait {
			respond(r, &q.req, res, err)
		}
		return
	}
	r.ID() // fix the id now, because other requests will reuse Ctx
	q.request = *r
	q.path = r.LoggedPath()
	clientOf(r).poll = q
}

// respondPop writes the response for the result of a pop.
func respondPop(r *httpx.Request, req *consume.PopRequest, res *consume.PopResult, err error) {
	if err != nil {
		popFailed(r, err)
		return
	}
	if len(res.Messages) == 0 {
		popEmpty(r, req, res)
		return
	}
	if !MayDeliver(r, req, res) {
		AbandonPoll(r)
		return
	}
	if req.Concurrent && res.Serial {
		r.Top().Warn("concurrency", fmt.Sprintf("the concurrency has no effect on the jobs without a partition: "+
			"queue %+q is ordered, so they run one at a time. Declare it as a job queue, or give them partitions",
			req.Queue))
	}
	r.WriteJSON(200, func(dst []byte) []byte { return appendPop(dst, r.Clock(), req, res) })
}

// MayDeliver reports whether the client of a pop with messages is still there. If it is not, or if the response
// cannot be written later, the messages are given back (R11).
func MayDeliver(r *httpx.Request, req *consume.PopRequest, res *consume.PopResult) bool {
	if !res.LeaseID.IsZero() && pollAbandoned(r, req) {
		r.Broker.Consumer.GiveBack(context.Background(), res)
		return false
	}
	r.Leased = req.Wait && !res.LeaseID.IsZero()
	b := r.Broker // the fast path reuses r
	OnWriteFailure(r, func() { b.Consumer.GiveBack(context.Background(), res) })
	return true
}

// pollAbandoned reports whether the client of a long poll has hung up (R11). The write would not
// reveal that, because the kernel accepts the bytes anyway.
func pollAbandoned(r *httpx.Request, req *consume.PopRequest) bool { return req.Wait && r.ClientGone() }

// AbandonPoll responds to a long poll whose client has hung up, or has closed only its sending side.
func AbandonPoll(r *httpx.Request) {
	if r.SentWhere {
		popEmptyFiltered(r, consume.EmptyNothing)
		return
	}
	r.NoContent(EmptyHeader, string(consume.EmptyNothing))
}

// abandonUnread is AbandonPoll for a pop whose handler has not run, as on a follower.
func abandonUnread(r *httpx.Request) {
	r.SentWhere = whereOf(&r.Query) != ""
	AbandonPoll(r)
}

// AnsweredAsAbandoned recognizes the response of AbandonPoll.
func AnsweredAsAbandoned(r *httpx.Request) bool {
	return string(r.Ctx.Response.Header.Peek(EmptyHeader)) == string(consume.EmptyNothing)
}

func popTimeoutMS(q *httpx.Query) int64 { return min(max(q.Int("timeout", 0), 0), 60000) }

func autoAck(q *httpx.Query) bool {
	auto, commit := q.Bool("autoAck", false), q.Bool("commitOnDelivery", false)
	return auto || commit
}

// whereOf returns the filter of a pop, or "" if it is blank (G1). It may have line breaks, which Query.Text refuses.
func whereOf(q *httpx.Query) string {
	text := q.Args.Peek("where")
	if len(bytes.TrimSpace(text)) == 0 {
		return ""
	}
	return string(text)
}

// readPop reads the query parameters into req. An absent batch stays 0, which means the default; a
// batch below 1 becomes 1.
func readPop(r *httpx.Request, req *consume.PopRequest) {
	q := &r.Query
	req.Tenant = r.Tenant
	if q.Has("where") {
		req.Where = whereOf(q)
		if len(q.Args.PeekMulti("where")) > 1 { // ignoring one would deliver what the client has filtered out
			q.Reject("where", "sent more than once; join the conditions with and")
		}
	}
	r.SentWhere = req.Where != ""
	if q.Has("batch") {
		req.Batch = int(min(max(q.Int("batch", 1), 1), 1<<30))
	}
	if q.Has("partitions") {
		req.Partitions = int(min(max(q.Int("partitions", 1), 1), 1<<30))
	}
	if q.Has("perPartition") {
		if req.PerPartition = int(min(q.Int("perPartition", 1), 1<<30)); req.PerPartition < 1 {
			q.Reject("perPartition", "it must be at least 1")
		}
	}
	req.Wait = q.Bool("wait", false)
	req.TimeoutMS, req.AutoAck = popTimeoutMS(q), autoAck(q)
	req.LeaseSeconds = max(q.Int("leaseSeconds", 0), 0)
	req.Group = q.Text("consumerGroup", "")
	req.Mode = q.Text("subscriptionMode", "")
	req.From = q.Text("subscriptionFrom", "")
	req.Conflation = q.Bool("conflation", false)
	req.Autopilot = q.Bool("autopilot", false)
	req.Caller = delivery.Caller{Worker: q.Text("worker", ""), Address: r.PeerAddress()}
	if r.Producer != nil {
		req.Caller.Subject = *r.Producer
	}
	if req.Wait && r.Batch == nil {
		req.Watch = r.WatchHangup
	}
	if (req.Wait || req.AutoAck) && r.Batch == nil {
		req.StillThere = func() bool { return !r.ClientGone() }
	}
	if req.Wait {
		r.RequestedWait = httpx.MaxDeadline.Microseconds()
		if req.TimeoutMS > 0 {
			r.RequestedWait = req.TimeoutMS * state.Millisecond
		}
	}
}

// writePopError writes an error response in the shape that pop clients expect.
func writePopError(r *httpx.Request, status int, code, text string) {
	r.Code = code
	r.WriteJSON(status, func(dst []byte) []byte {
		dst = append(dst, `{"success":false`...)
		dst = httpx.AppendText(dst, "error", text)
		dst = httpx.AppendText(dst, "code", code)
		return append(dst, `,"messages":[]}`...)
	})
}

func popFailed(r *httpx.Request, err error) {
	status, code, text := r.Classify(err, "pop")
	if status == fasthttp.StatusInternalServerError {
		text = "pop failed"
	}
	writePopError(r, status, code, text)
}

// popEmpty responds 204 with the reason (A8), or 200 with the body that conflation or a filter requires
// (docs/rules/rules.md, S4 and S20).
func popEmpty(r *httpx.Request, req *consume.PopRequest, res *consume.PopResult) {
	reason := cmp.Or(res.Empty, consume.EmptyNothing)
	if res.Empty == "" && r.Forwarded { // a hang-up has ended the wait, and the follower need not ask again
		reason = consume.EmptyTimeout
	}
	switch {
	case req.Where != "":
		popEmptyFiltered(r, reason)
	case res.Empty == consume.EmptyPaused && req.Conflation:
		r.SetHeader(EmptyHeader, string(reason))
		r.WriteJSON(200, func(dst []byte) []byte { return append(dst, `{"messages":[],"paused":true,"conflation":true}`...) })
	case res.Empty != consume.EmptyPaused && (res.Conflation || res.Conflict):
		r.SetHeader(EmptyHeader, string(reason))
		r.WriteJSON(200, func(dst []byte) []byte {
			dst = append(dst, `{"success":true`...)
			dst = httpx.AppendText(dst, "queue", req.Queue)
			dst = append(dst, `,"partition":null,"partitionId":null,"leaseId":""`...)
			dst = httpx.AppendText(dst, "consumerGroup", res.Group)
			dst = append(dst, `,"messages":[],"partitionsClaimed":0`...)
			return append(appendConflation(dst, res), '}')
		})
	default:
		r.NoContent(EmptyHeader, string(reason))
	}
}

// popEmptyFiltered responds to an empty pop that has sent a filter. SDKs take a 204 for the response of a broker
// that ignores filters (G3).
func popEmptyFiltered(r *httpx.Request, reason consume.EmptyReason) {
	r.SetHeader(EmptyHeader, string(reason))
	r.WriteJSON(200, func(dst []byte) []byte {
		dst = append(dst, `{"success":true,"messages":[],"partitionsClaimed":0,"filtered":true`...)
		if reason == consume.EmptyPaused {
			dst = httpx.AppendBool(dst, "paused", true)
		}
		return append(dst, '}')
	})
}

// EmptyHeader is the response header that gives the reason for an empty pop.
const EmptyHeader = "X-Queen-Empty"

func appendConflation(dst []byte, res *consume.PopResult) []byte {
	if res.Conflation {
		dst = httpx.AppendBool(dst, "conflation", true)
	}
	if res.Conflict {
		dst = httpx.AppendBool(dst, "conflationConflict", true)
	}
	return dst
}

// deliveredBytes is the approximate size of a message in the response, without its payload.
const deliveredBytes = 512

func appendPop(dst []byte, clock broker.Clock, req *consume.PopRequest, res *consume.PopResult) []byte {
	first := &res.Messages[0]
	size := deliveredBytes * len(res.Messages)
	for i := range res.Messages {
		m := &res.Messages[i]
		size += len(m.Payload) + len(m.Headers) + len(m.TxnID)
	}
	dst = slices.Grow(dst, size)
	dst = append(dst, `{"success":true`...)
	dst = httpx.AppendText(dst, "queue", req.Queue)
	dst = httpx.AppendText(dst, "partition", first.Partition)
	dst = httpx.AppendID(dst, "partitionId", cmp.Or(first.JobHandle, first.PartitionUUID))
	dst = httpx.AppendIDOrEmpty(dst, "leaseId", res.LeaseID)
	dst = httpx.AppendText(dst, "consumerGroup", res.Group)
	dst = httpx.AppendKey(dst, "messages")
	done := previousMessage{clock: clock}
	dst = httpx.AppendList(dst, len(res.Messages), func(dst []byte, i int) []byte {
		return done.appendDelivered(dst, &res.Messages[i], res)
	})
	dst = httpx.AppendInt(dst, "partitionsClaimed", int64(res.Claimed))
	dst = appendConflation(dst, res)
	if res.MaxRunSeconds > 0 {
		dst = httpx.AppendInt(dst, "maxRunSeconds", res.MaxRunSeconds)
	}
	if req.Where != "" {
		dst = httpx.AppendBool(dst, "filtered", true)
	}
	if a := res.Autopilot; a != nil {
		dst = fmt.Appendf(dst, `,"autopilot":{"partitions":%d,"batch":%d,"waitMs":0}`, a.Partitions, a.Batch)
	}
	return append(dst, '}')
}

// previousMessage locates the members of the last message written, so that the next message can
// copy those that are equal instead of formatting them again.
type previousMessage struct {
	clock   broker.Clock
	message *consume.Delivered // nil before the first message
	origin  span               // from createdAt to partition
	lease   span               // from leaseId to deliveryAttempt

	partitionID int // where that id begins within origin
}

// span is a byte range of the response.
type span struct{ from, to int }

// appendDelivered writes one message. Most messages of a batch share their time, partition and
// attempt.
func (w *previousMessage) appendDelivered(dst []byte, m *consume.Delivered, res *consume.PopResult) []byte {
	dst = append(dst, `{"id":"`...)
	dst = append(m.ID.Append(dst), '"')
	dst = httpx.AppendText(dst, "transactionId", m.TxnID)
	dst = httpx.AppendIDOrNull(dst, "traceId", m.TraceID)
	dst = httpx.AppendRaw(dst, "data", m.Payload)
	dst = httpx.AppendTextIf(dst, "producerSub", m.HasProducer, m.Producer)
	before := w.message
	w.message = m
	at := len(dst)
	if before != nil && before.Time == m.Time && before.PartitionUUID == m.PartitionUUID {
		dst = append(dst, dst[w.origin.from:w.origin.to]...)
	} else {
		dst = httpx.AppendTime(dst, "createdAt", w.clock.CreatedAt(m.PartitionUUID, m.Time), wire.LayoutMicros)
		dst = httpx.AppendText(dst, "queue", m.Queue)
		dst = httpx.AppendID(dst, "partitionId", m.PartitionUUID)
		w.partitionID = len(dst) - len(`00000000-0000-0000-0000-000000000000"`) - at
		dst = httpx.AppendText(dst, "partition", m.Partition)
	}
	if !m.JobHandle.IsZero() {
		m.JobHandle.Append(dst[:at+w.partitionID]) // in place
	}
	w.origin = span{at, len(dst)}
	dst = httpx.AppendInt(dst, "offset", int64(m.Offset))
	at = len(dst)
	if before != nil && before.Attempt == m.Attempt {
		dst = append(dst, dst[w.lease.from:w.lease.to]...)
	} else {
		dst = httpx.AppendIDOrEmpty(dst, "leaseId", res.LeaseID)
		dst = httpx.AppendText(dst, "consumerGroup", res.Group)
		dst = httpx.AppendInt(dst, "deliveryAttempt", int64(m.Attempt))
	}
	w.lease = span{at, len(dst)}
	if m.Journal {
		dst = append(dst, `,"journal":true`...)
	}
	dst = httpx.AppendHeaders(dst, m.Headers)
	if m.Priority != 0 || m.TTLSeconds != 0 {
		dst = httpx.AppendOptions(dst, m.Message, w.clock.CreatedAt(m.PartitionUUID, m.Time))
	}
	return append(dst, '}')
}

// OnWriteFailure registers undo to run if the response cannot be written, so that claimed messages
// are released (R11). It runs at most once.
func OnWriteFailure(r *httpx.Request, undo func()) {
	if r.LoopConn != nil {
		clientOf(r).undo = undo
		return
	}
	if r.Call != nil {
		r.Call.Undo = undo
		return
	}
	if c := transport.Underlying(r.Ctx.Conn()); c != nil {
		c.Undo = undo
	}
}
