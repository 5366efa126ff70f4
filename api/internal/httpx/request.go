package httpx

import (
	"bytes"
	"context"
	"time"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/eventloop"
	"queend/api/internal/transport"
	"queend/internal/auth"
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/membudget"
)

// Request is one HTTP request and its response. A handler must not block when Batch or LoopConn is set, because
// it then runs on an event loop. The Request and every byte slice obtained from it are valid only
// until the handler returns; strings may be kept.
type Request struct {
	Ctx    *fasthttp.RequestCtx
	Server *Server
	Route  *Route
	Query  Query

	Memory   *membudget.Share // for what it reads, and for its response
	Broker   *broker.Broker
	Tenant   queend.ID
	Producer *string     // subject of the caller's token, nil without one
	Caller   auth.Caller // the zero value without a token

	// A handler of an audited route may set these.
	Unchanged    bool           // the request changed nothing that the audit trail records
	AuditDetails map[string]any // more details than Audit.Details can name
	AuditGroup   string         // the group that the broker has chosen for the one in the path

	Decoded any // the body, if a route of the Dialect has decoded it for its Traits and its attempts

	token  string            // see authorization
	coding *transport.Coding // Content-Encoding of the body; nil for none
	upload *transport.Upload // holds the memory of the body; nil on the fast path
	Origin string            // the allowed CORS origin that sent the request, or ""

	RequestID     RequestID // set by the first call of ID
	Code          string    // error code of the response, for metrics
	RequestedWait int64     // how long the client asked a long poll to wait, microseconds
	SentWhere     bool      // a pop has a filter, which even an empty response must confirm

	changeAt     int64     // the time for an audit entry, which precedes the change
	notices      *[]notice // for warnings; nil if there is none
	prioritiesOf string    // the queue that CheckOptions has accepted last

	pathValues [][]byte // segments of the path, decoded
	segments   [8][]byte

	// Used on a member of a cluster, for a request that needs the leader.
	origin    transport.Origin // what the member that has passed it on says about it
	deadline  time.Time        // of all attempts together; zero for any other request
	waitEnd   time.Time        // when a long poll stops waiting for messages
	Forwarded bool             // another member has passed it on
	changed   bool             // this attempt has changed something, whatever its response says
	uncertain bool             // an earlier attempt may have changed something

	Call     *Call       // nil unless it came over a multiplexed connection
	Unlogged []AuditLine // the entries that a call has made within a batch

	// Used by the fast path (package data).
	Batch      *broker.CommitBatch
	LoopConn   *eventloop.Conn
	MustWait   bool          // the handler would have to block and changed nothing; retry on a goroutine
	Leased     bool          // a long poll claimed messages, which are released if its client has gone
	PopTimeout time.Duration // total time allowed for a pop
}

// Repeat makes r a new request with the same head. It keeps only what was read from that head, and
// no decision, so the token is checked again.
func (r *Request) Repeat() {
	*r = Request{
		Ctx: r.Ctx, Server: r.Server, Route: r.Route, Query: Query{Args: r.Query.Args},
		pathValues: r.pathValues, segments: r.segments, token: r.token,
	}
}

// Param returns the path segment that the route calls :name. It panics if there is none.
func (r *Request) Param(name string) string {
	value, ok := r.optionalParam(name)
	if !ok {
		panic("api: route " + r.Route.Pattern + " has no parameter " + name)
	}
	return value
}

// OptionalParam is Param for a handler of several routes. It returns nil if this one lacks the parameter.
func (r *Request) OptionalParam(name string) *string {
	if value, ok := r.optionalParam(name); ok {
		return new(value)
	}
	return nil
}

func (r *Request) optionalParam(name string) (value string, ok bool) {
	for i, segment := range r.Route.segments {
		if len(segment) > 0 && segment[0] == ':' && segment[1:] == name {
			return string(r.pathValues[i]), true
		}
	}
	return "", false
}

// Rest returns the part of the path that the * of the route has matched.
func (r *Request) Rest() string {
	return string(bytes.Join(r.pathValues[len(r.Route.segments):], []byte("/")))
}

// Body returns the decompressed body. It is overwritten after the handler returns, so copy whatever
// must outlive that.
func (r *Request) Body() []byte { return r.Ctx.PostBody() }

// header returns a header of the request, "" when it is absent. name must be in canonical form, such as
// X-Queen-Tenant, because converting it costs five times as much as the lookup.
func (r *Request) header(name string) string {
	return string(r.Ctx.Request.Header.PeekCanonical([]byte(name)))
}

// authorization returns the Authorization header. It is long, so it is copied only once.
func (r *Request) authorization() string {
	switch {
	case r.token != "":
	case r.IsForeign():
		r.token = r.Server.Dialect.Token(r)
	default:
		r.token = r.header("Authorization")
	}
	return r.token
}

// Port returns the port of the API, also for a request that was forwarded to the peer port.
func (r *Request) Port() int { return int(r.Server.Port.Load()) }

// overTLS reports whether the request came over TLS. A forwarded request always did, which leaves
// the check of its Host to the member whose name that is.
func (r *Request) overTLS() bool {
	if r.LoopConn != nil {
		return r.LoopConn.Stream() != nil
	}
	c := transport.Underlying(r.Ctx.Conn())
	return r.Forwarded || c != nil && c.OverTLS()
}

// WriteJSON sets a JSON response, whose body write appends to dst.
func (r *Request) WriteJSON(status int, write func(dst []byte) []byte) {
	r.Ctx.SetStatusCode(status)
	r.Ctx.SetContentType("application/json")
	buffer := r.Ctx.Response.SwapBody(nil)
	r.Ctx.Response.SwapBody(write(buffer[:0]))
}

// fail sets the standard error response. An empty code is omitted.
func (r *Request) fail(status int, code, text string) {
	r.Code = code
	r.WriteJSON(status, func(dst []byte) []byte { return appendError(dst, code, text) })
}

// NoContent sets a 204 response, which has no body and no Content-Length. headers are pairs of name
// and value.
func (r *Request) NoContent(headers ...string) {
	r.Ctx.Response.ResetBody()
	r.Ctx.SetContentType("")
	r.Ctx.SetStatusCode(fasthttp.StatusNoContent)
	for i := 0; i+1 < len(headers); i += 2 {
		r.SetHeader(headers[i], headers[i+1])
	}
}

// SetHeader sets a response header.
func (r *Request) SetHeader(name, value string) { r.Ctx.Response.Header.Set(name, value) }

// WatchHangup returns a channel that is closed when the client hangs up. A handler may have one
// watch at a time, and must call stop before it returns.
func (r *Request) WatchHangup() (gone <-chan struct{}, stop func()) {
	if r.Call != nil {
		return r.Call.gone, func() {}
	}
	return r.Server.Hangups.Watch(r.Ctx.Conn())
}

// ClientGone reports whether the client has hung up by now.
func (r *Request) ClientGone() bool {
	if r.LoopConn != nil {
		return r.LoopConn.HungUp()
	}
	if r.Call != nil {
		return r.Call.hungUp() || transport.ClosedByPeer(r.Ctx.Conn()) // nothing reads it during a commit
	}
	return transport.HungUp(r.Ctx.Conn()) || r.forwarderSilent()
}

// Respond sets a response that encoding/json marshals from value. Do not use it for message
// payloads, which must be returned byte for byte.
func (r *Request) Respond(status int, value any) {
	r.WriteJSON(status, func(dst []byte) []byte {
		o := Output{Buf: dst}
		o.Value(value)
		return o.Buf
	})
}

// StatementContext returns a context that ends after StatementTimeout. An operation within a batch never waits.
func (r *Request) StatementContext() (context.Context, context.CancelFunc) {
	if r.Batch != nil && r.Call != nil {
		return engine.InBatch(r.scopedContext()), func() {}
	}
	return context.WithTimeout(r.scopedContext(), r.TimeLeft(r.Server.StatementTimeout))
}

// BadRequest responds 400 with the given message.
func (r *Request) BadRequest(text string) {
	r.fail(fasthttp.StatusBadRequest, string(engine.CodeBadRequest), text)
}
