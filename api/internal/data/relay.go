package data

import (
	"bytes"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/eventloop"
	"queend/api/internal/httpx"
	"queend/api/internal/transport"
)

// Relay extends a FastPath for a follower. It collects the small pushes of one loop iteration in bundles, and
// their exchange with the leader takes the place of the commit. A batch has bundles or a commit, never both.
//
// Relay repeats nothing. A push that has certainly not been carried out goes back into its connection's input,
// and the connection to fasthttp, where the dispatcher holds, repeats or refuses it like any other (CL17).
type Relay struct {
	*FastPath
	bundles  []*bundle // of this batch; all but the last are on their way
	sent     []*bundle // of the batch before, between Commit and End
	answered fasthttp.RequestCtx
}

// bundle is a transport.Bundle with what the follower needs to finish its pushes.
type bundle struct {
	transport.Bundle
	pool   *transport.LeaderPool
	began  time.Time
	pushes []relayedPush
	input  []byte        // has the input of the pushes
	done   chan struct{} // closed when the exchange has ended
}

var bundles = sync.Pool{New: func() any { return new(bundle) }}

// relayedPush is a push in a bundle.
type relayedPush struct {
	httpx.Timing
	client *loopClient
	input  []byte // the request as it has arrived
	origin string // see httpx.Request
}

// Serve adds a push to a bundle if this member follows a leader that takes them.
func (e *Relay) Serve(c *eventloop.Conn, in []byte) (used int, next eventloop.Next) {
	pool := e.server.BundlePool()
	if len(e.bundles) == 0 && (pool == nil || e.batch != nil) {
		return e.FastPath.Serve(c, in)
	}
	client, _ := c.State.(*loopClient)
	if client == nil {
		client = &loopClient{conn: c}
		c.State = client
	}
	// A pipelined request must not overtake the one before it, which the leader may yet decline.
	end := bytes.Index(in, headEnd) + len(headEnd)
	if pool == nil || client.bundle != nil || end < len(headEnd) {
		return 0, eventloop.Hand
	}
	r := e.read(in[:end])
	length := max(e.ctx.Request.Header.ContentLength(), 0)
	if r == nil || !r.FitsBundle(length) {
		return 0, eventloop.Hand
	}
	if end+length > len(in) {
		return 0, eventloop.More
	}
	e.ctx.Request.SetBodyRaw(in[end : end+length])
	r.LoopConn = c
	if !accepts(r, length) {
		return 0, eventloop.Hand
	}
	b := e.bundleFor(pool, end, length)
	r.AddTo(&b.Bundle)
	at := len(b.input)
	b.input = append(b.input, in[:end+length]...)
	b.pushes = append(b.pushes, relayedPush{r.Timing(e.server.Now()), client, b.input[at:], r.Origin})
	client.bundle = b
	c.Append(func(dst []byte) []byte { return dst }) // keeps c open until End, even if its input ends
	return end + length, eventloop.More
}

func accepts(r *httpx.Request, length int) bool {
	defer r.RecoverPanic()
	return r.AcceptHead(length, nil)
}

// bundleFor returns a bundle with room for a request. If that is a new one, it sends the one before.
func (e *Relay) bundleFor(pool *transport.LeaderPool, head, body int) *bundle {
	if n := len(e.bundles); n > 0 {
		open := e.bundles[n-1]
		if open.pool == pool && open.Fits(head, body) {
			return open
		}
		go open.send(e.server)
	}
	b := bundles.Get().(*bundle)
	b.pool, b.began, b.done = pool, time.Now(), make(chan struct{})
	e.bundles = append(e.bundles, b)
	return b
}

// Commit returns the call that sends the last bundle and waits for the answers to all.
func (e *Relay) Commit() (call func() bool, patience time.Duration) {
	e.sent, e.bundles = e.bundles, e.sent
	if len(e.sent) == 0 {
		return e.FastPath.Commit()
	}
	e.closeBatch()
	s, open := e.server, e.sent[len(e.sent)-1]
	var earlier []chan struct{} // End may reuse their bundles while the call still runs
	for _, b := range e.sent[:len(e.sent)-1] {
		earlier = append(earlier, b.done)
	}
	return func() bool {
		open.send(s)
		for _, done := range earlier {
			<-done
		}
		return false // End makes the responses
	}, min(maxCommitWait, s.PushTimeout)
}

// End releases the responses that have arrived. The other connections leave the loop, as all do in a shutdown.
func (e *Relay) End() {
	for _, b := range e.sent {
		ready, held := b.ended() && !e.server.Closing.Load(), false
		for i := range b.pushes {
			client := b.pushes[i].client
			if !ready || b.Declined(i) {
				client.conn.Hold()
				held = true
				continue
			}
			client.bundle = nil
			client.served++
			e.answered.Response.Reset()
			client.conn.Append(func(dst []byte) []byte { return b.appendResponse(dst, i, e.server, &e.answered) })
		}
		if !held {
			b.release()
		}
	}
	clear(e.sent)
	e.sent = e.sent[:0]
	e.FastPath.End()
}

// Leave hands a connection to fasthttp once the outcome of its push is known.
func (e *Relay) Leave(c *eventloop.Conn, fd int, in, out []byte) {
	client, _ := c.State.(*loopClient)
	if client == nil || client.bundle == nil {
		e.FastPath.Leave(c, fd, in, out)
		return
	}
	e.handed.Go(func() {
		b := client.bundle
		client.bundle = nil
		<-b.done
		i := slices.IndexFunc(b.pushes, func(p relayedPush) bool { return p.client == client })
		if b.Declined(i) {
			in, out, client.bundled = slices.Concat(b.pushes[i].input, in), nil, b.began
		} else {
			var ctx fasthttp.RequestCtx
			if e.server.Closing.Load() {
				ctx.SetConnectionClose()
			}
			out = b.appendResponse(out, i, e.server, &ctx)
		}
		e.FastPath.Leave(c, fd, in, out)
	})
}

func (b *bundle) send(s *httpx.Server) {
	b.pool.Send(&b.Bundle, b.began.Add(s.PushTimeout), s.Tenancy)
	close(b.done)
}

func (b *bundle) ended() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// appendResponse finishes push i, which was not declined. It builds the response in ctx.
func (b *bundle) appendResponse(dst []byte, i int, s *httpx.Server, ctx *fasthttp.RequestCtx) []byte {
	timing, resp := b.pushes[i].Timing, &ctx.Response
	r := httpx.Request{Ctx: ctx, Server: s, Route: timing.Route, RequestID: timing.Request, Origin: b.pushes[i].origin}
	r.AnswerFrom(&b.Bundle, i)
	r.Finish()
	timing.Status = resp.StatusCode()
	s.Observe(&timing)
	return appendResponse(dst, resp)
}

func (b *bundle) release() {
	b.Reset()
	clear(b.pushes)
	b.pool, b.pushes, b.input = nil, b.pushes[:0], b.input[:0]
	bundles.Put(b)
}
