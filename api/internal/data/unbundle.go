package data

import (
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
)

// WithBundles returns a handler that serves the bundles of other members, and passes all else to s.
func WithBundles(s *httpx.Server) fasthttp.RequestHandler {
	paths := sync.Pool{New: func() any { return NewFastPath(s, nil, nil) }}
	return func(ctx *fasthttp.RequestCtx) {
		if string(ctx.Method()) != transport.BundleMethod || !transport.Underlying(ctx.Conn()).Forwarded() {
			s.Serve(ctx)
			return
		}
		if pooled := ctx.Request.SwapBody(nil); cap(pooled) <= transport.SmallBody {
			ctx.Request.SwapBody(pooled) // a larger buffer would be charged, and might have to wait for that
		}
		body := s.Bodies.NewUpload(ctx)
		defer body.Release()
		if body.Length < 0 || body.Length > transport.BundleBytes || body.Read(nil) != nil {
			ctx.SetStatusCode(fasthttp.StatusBadRequest)
			ctx.SetConnectionClose()
			return
		}
		e := paths.Get().(*FastPath)
		defer paths.Put(e)
		limit := min(transport.OriginOf(&ctx.Request.Header).TimeLeft, s.PushTimeout)
		ctx.Response.SwapBody(e.serveBundle(ctx.Response.SwapBody(nil)[:0], ctx.PostBody(), limit))
		if s.Closing.Load() {
			ctx.SetConnectionClose()
		}
	}
}

// serveBundle carries out the pushes of a bundle in one batch, and waits for its commit for at most limit. It
// returns the answers, for which it uses the empty buffer dst. e belongs to no loop.
func (e *FastPath) serveBundle(dst, bundle []byte, limit time.Duration) []byte {
	began := e.server.Now()
	e.pending = e.pending[:0] // one for each request, without a route if it is declined
	for request := range transport.BundledRequests(bundle) {
		var a pendingResponse
		if r := e.serveBundled(request); r != nil {
			dst, a.Timing = transport.AppendAnswer(dst, &e.ctx.Response), r.Timing(began)
		} else {
			dst = transport.AppendDeclined(dst)
		}
		e.pending = append(e.pending, a)
	}
	if call, _ := e.beginCommit(); call != nil {
		go call() // it cannot be interrupted
	}
	open := e.commit
	e.commit = nil
	if !slices.ContainsFunc(e.pending, func(a pendingResponse) bool { return a.Route != nil }) {
		return dst
	}
	if err := open.wait(limit); err != nil {
		dst = e.failBundle(dst[:0], err)
	}
	for i := range e.pending {
		if a := &e.pending[i]; a.Route != nil {
			e.server.Observe(&a.Timing)
		}
	}
	return dst
}

// serveBundled plans one request. It returns nil, having changed nothing, for one that an event loop would
// leave to a goroutine. So a push that needs the disk does not hold up the others.
func (e *FastPath) serveBundled(request transport.Forwarded) *httpx.Request {
	r, body := e.read(request.Head), request.Body
	if r == nil || !r.FitsBundle(len(body)) || !e.beginTurn() {
		return nil
	}
	e.ctx.Request.Header.SetCanonical([]byte("X-Request-Id"), request.ID)
	e.ctx.Request.SetBodyRaw(body)
	r.Broker, r.Batch = e.broker, e.batch
	r.MarkForwarded()
	func() {
		defer r.RecoverPanic()
		if r.AcceptHead(len(body), nil) {
			r.Route.Serve(r)
		}
	}()
	if r.MustWait || e.refusedByMember(r) {
		return nil
	}
	r.Finish()
	return r
}

// failBundle appends the answers of a bundle whose commit has failed or timed out.
func (e *FastPath) failBundle(dst []byte, err error) []byte {
	for i := range e.pending {
		a := &e.pending[i]
		if a.Route == nil {
			dst = transport.AppendDeclined(dst)
			continue
		}
		e.ctx.Response.Reset()
		r := httpx.Request{Ctx: &e.ctx, Server: e.server, Route: a.Route, RequestID: a.Request, Forwarded: true}
		r.Refuse(err, a.Route.Operation)
		r.Finish()
		dst, a.Status = transport.AppendAnswer(dst, &e.ctx.Response), e.ctx.Response.StatusCode()
	}
	return dst
}
