package httpx

import (
	"github.com/valyala/fasthttp"

	"queend/internal/membudget"
)

// maxCalls bounds the open calls of all multiplexed connections, unless the memory limit allows fewer.
const maxCalls = 32768

// Call is a request on a multiplexed connection (package mux). It has what another request takes from its connection.
type Call struct {
	Ctx    fasthttp.RequestCtx
	Memory *membudget.Share
	Undo   func() // runs if the response cannot be written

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

// Gone returns a channel that HangUp closes.
func (c *Call) Gone() <-chan struct{} { return c.gone }

func (c *Call) hungUp() bool {
	select {
	case <-c.gone:
		return true
	default:
		return false
	}
}

// ServeCall is Serve for a call, whose body has been read.
func (s *Server) ServeCall(c *Call) {
	r := &Request{Ctx: &c.Ctx, Server: s, Query: Query{Args: c.Ctx.QueryArgs()}, Memory: c.Memory, Call: c}
	body := s.Bodies.NewUpload(r.Ctx)
	defer body.Release()
	r.upload = &body
	defer r.end(s.Now())
	defer r.RecoverPanic()
	if r.AcceptHead(len(r.Body()), r.FindRoute()) && r.mayBeCarried() {
		r.Route.Serve(r)
	}
}

// mayBeCarried refuses the routes that proxies guard by their paths, which they do not see in a call. It returns false
// if it has written the response.
func (r *Request) mayBeCarried() bool {
	switch c := r.Route; {
	case c.Scoping == Undeclared, c.Scoping == BrokerWide, c.Scoping == OfCluster:
	case c.Level == Public, c.Level == AdminOnly, c.Is(Upgrades | foreign):
	default:
		return true
	}
	r.fail(fasthttp.StatusForbidden, "not_multiplexed", "this route needs a plain HTTP request")
	return false
}
