package httpx

import (
	"context"
	"strings"

	"github.com/valyala/fasthttp"

	"queend/internal/engine"
	"queend/internal/membudget"
)

// maxCalls bounds the open calls of all multiplexed connections, unless the memory limit allows fewer.
const maxCalls = 32768

// CodeNotMultiplexed refuses a call that its client can send again as a plain request.
const CodeNotMultiplexed engine.ErrorCode = "not_multiplexed"

// Call is a request on a multiplexed connection (package mux). It has what another request takes from its connection.
type Call struct {
	Ctx    fasthttp.RequestCtx
	Memory *membudget.Share
	Undo   func() // runs if the response cannot be written
	Rest   func() // sets the response after a batch has been committed; see AnswerLater

	gone chan struct{} // closed by HangUp
}

// Open prepares a new or a finished call for the next request.
func (c *Call) Open() {
	if c.gone == nil || c.hungUp() {
		c.gone = make(chan struct{})
	}
}

// HangUp tells the handler that the client no longer waits for it. It must not be called concurrently.
func (c *Call) HangUp() {
	if !c.hungUp() {
		close(c.gone)
	}
}

func (c *Call) hungUp() bool {
	select {
	case <-c.gone:
		return true
	default:
		return false
	}
}

// Prepare makes r the request of the call, whose body has been read.
func (c *Call) Prepare(r *Request, s *Server) {
	*r = Request{Ctx: &c.Ctx, Server: s, Query: Query{Args: c.Ctx.QueryArgs()}, Memory: c.Memory, Call: c}
}

// ServeCall is Serve for a call.
func (s *Server) ServeCall(c *Call) {
	r := new(Request)
	c.Prepare(r, s)
	body := s.Bodies.NewUpload(r.Ctx)
	defer body.Release()
	r.upload = &body
	defer r.end(s.Now())
	r.ServeCarried(r.FindRoute())
}

// ServeCarried checks a call and runs its handler. badPath is the result of FindRoute.
func (r *Request) ServeCarried(badPath error) {
	defer r.RecoverPanic()
	if r.AcceptHead(len(r.Body()), badPath) && r.mayBeCarried() {
		r.Route.Serve(r)
	}
}

// AnswerLater is for a handler that has made its change within a batch, but would have to wait for what its response
// shows. A repeat would make the change twice. The request is therefore audited and committed as a success, and answer
// runs afterwards on the goroutine of the call. The handler returns the error.
func AnswerLater[T any](r *Request, operation string, answer func(context.Context) (T, error)) error {
	later := &Request{Route: r.Route, Broker: r.Broker, Tenant: r.Tenant, Caller: r.Caller, RequestID: r.id()}
	later.Ctx, later.Server, later.Query, later.Memory, later.Call = r.Ctx, r.Server, r.Query, r.Memory, r.Call
	r.Call.Rest = func() {
		defer later.Finish()
		defer later.RecoverPanic()
		respond(later, operation, func(ctx context.Context, _ *Request) (T, error) { return answer(ctx) })
	}
	return ErrResponded
}

// FitsBatch reports whether the handler of a call may be tried within a commit batch.
func (r *Request) FitsBatch() bool {
	switch c, b := r.Route, r.Server.Broker.Load(); {
	case c == nil || b == nil:
		return false
	case c.Is(FastPath):
		return !c.Is(InMemory)
	default:
		isApplication := c.Audit == Audit{} || r.DeclinesAudit()
		return c.Is(Batches) && isApplication && !b.Engine.Rates.Limited()
	}
}

// mayBeCarried refuses the routes that proxies guard by their paths, which they do not see in a call. It returns false
// if it has written the response.
func (r *Request) mayBeCarried() bool {
	switch c := r.Route; {
	case c.Scoping == Undeclared, c.Scoping == BrokerWide, c.Scoping == OfCluster:
	case c.Level == Public, c.Level == AdminOnly, c.Is(Upgrades | foreign):
	case strings.HasPrefix(c.Pattern, "/api/v1/"), strings.HasPrefix(c.Pattern, "/streams/v1/"):
		return true
	}
	r.fail(fasthttp.StatusForbidden, string(CodeNotMultiplexed), "this route needs a plain HTTP request")
	return false
}
