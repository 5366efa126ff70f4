package ephemeralapi

import (
	"context"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/data"
	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/ephemeral"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

var _ = Routes.Add("GET /api/v1/ephemeral/pop", httpx.ReadWrite, httpx.ByHandler, httpx.Plain(pop),
	traffic|httpx.Claims, httpx.TraitsFunc(popTraits),
	httpx.Params("queue partition group batch:integer wait:boolean timeout:integer autoAck:boolean "+
		"commitOnDelivery:boolean"),
	httpx.BadQuery(invalid))

// The bounds of the parameter timeout, in milliseconds (E13).
const (
	defaultWaitMS = 30_000
	maxWaitMS     = 300_000
)

func readPop(q *httpx.Query) ephemeral.PopRequest {
	req := ephemeral.PopRequest{
		Queue: q.Text("queue", ""), Partition: optionalParam(q, "partition"), Group: optionalParam(q, "group"),
		Batch: int(min(max(q.Int("batch", 1), 1), 1<<30)),
	}
	auto, commit := q.Bool("autoAck", false), q.Bool("commitOnDelivery", false)
	req.AutoAck = auto || commit
	timeout := min(max(q.Int("timeout", defaultWaitMS), 0), maxWaitMS)
	if q.Bool("wait", false) {
		req.WaitMS = timeout
	}
	return req
}

// popTraits leaves invalid parameters to the handler.
func popTraits(r *httpx.Request) httpx.Traits {
	req := readPop(&httpx.Query{Args: r.Query.Args})
	wait := time.Duration(req.WaitMS) * time.Millisecond
	t := httpx.Traits{Timeout: wait + r.Server.StatementTimeout, Wait: wait, Leases: !req.AutoAck}
	if wait > 0 {
		t.Abandon, t.Abandoned = func(r *httpx.Request) { abandon(r, req.Queue) }, data.AnsweredAsAbandoned
	}
	return t
}

// popper serves one pop. On an event loop it is the data.Waiter.
type popper struct {
	request ephemeral.PopRequest
	poll    *ephemeral.Poll
}

func pop(r *httpx.Request) {
	p := &popper{request: readPop(&r.Query)}
	if err := r.Query.Err(); err != nil {
		r.Refuse(invalid(err), "pop")
		return
	}
	if !r.MayUse(p.request.Queue) {
		return
	}
	p.request.Tenant, r.RequestedWait = r.Tenant, p.request.WaitMS*state.Millisecond
	if r.LoopConn != nil {
		p.serveOnLoop(r)
	} else {
		p.serveOnGoroutine(r)
	}
}

func (p *popper) serveOnGoroutine(r *httpx.Request) {
	req := &p.request
	timeout := time.Duration(req.WaitMS)*time.Millisecond + r.Server.StatementTimeout
	ctx, cancel := context.WithTimeout(r.Metered(context.Background()), r.TimeLeft(timeout))
	defer cancel()
	if req.WaitMS > 0 {
		req.WaitMS, req.Watch = r.WaitLeft(req.WaitMS), r.WatchHangup
		req.StillThere = func() bool { return !r.ClientGone() }
	}
	messages, err := broker.EphemeralOf(r.Broker).Pop(ctx, req)
	if err == nil && len(messages) == 0 && req.WaitMS > 0 && r.ClientGone() {
		abandon(r, req.Queue)
		return
	}
	p.respond(r, messages, err)
}

func (p *popper) serveOnLoop(r *httpx.Request) {
	if conn := r.LoopConn; p.request.WaitMS > 0 {
		p.request.StillThere = func() bool { return !conn.HungUp() }
	}
	p.request.Context = r.Metered(context.Background())
	var err error
	if p.poll, err = broker.EphemeralOf(r.Broker).BeginPop(&p.request, r.LoopConn.Wake); err != nil {
		r.Refuse(err, "pop")
	} else if !p.Resume(r) {
		data.Park(r, p)
	}
}

func (p *popper) Resume(r *httpx.Request) (done bool) {
	messages, done, err := p.poll.Next()
	if done {
		p.respond(r, messages, err)
	}
	return done
}

func (p *popper) Abandon(r *httpx.Request) {
	p.poll.Leave()
	abandon(r, p.request.Queue)
}

// abandon responds to a waiting pop whose client has hung up, or has closed only its sending side. The header tells
// a member that has passed the pop on.
func abandon(r *httpx.Request, queue string) {
	r.SetHeader(data.EmptyHeader, string(consume.EmptyNothing))
	writeMessages(r, queue, nil)
}

func (p *popper) respond(r *httpx.Request, messages []ephemeral.Message, err error) {
	if err != nil {
		r.Refuse(err, "pop")
		return
	}
	if len(messages) > 0 && !p.request.AutoAck {
		b := r.Broker // the fast path reuses r
		data.OnWriteFailure(r, func() { broker.EphemeralOf(b).GiveBack(&p.request, messages) })
	}
	writeMessages(r, p.request.Queue, messages)
}

// messageBytes is the approximate size of a message in the response, without its payload and partition.
const messageBytes = 96

func writeMessages(r *httpx.Request, queue string, messages []ephemeral.Message) {
	size := messageBytes + len(queue)
	for i := range messages {
		size += messageBytes + len(messages[i].Partition) + len(messages[i].Payload)
	}
	r.WriteJSON(fasthttp.StatusOK, func(dst []byte) []byte {
		dst = httpx.AppendString(append(slices.Grow(dst, size), `{"queue":`...), queue)
		dst = httpx.AppendList(httpx.AppendKey(dst, "messages"), len(messages), func(dst []byte, i int) []byte {
			m := &messages[i]
			dst = httpx.AppendString(append(dst, `{"id":`...), m.ID)
			dst = httpx.AppendText(dst, "partition", m.Partition)
			dst = httpx.AppendInt(dst, "attempts", m.Attempts)
			return append(httpx.AppendRaw(dst, "payload", m.Payload), '}')
		})
		return append(dst, '}')
	})
}
