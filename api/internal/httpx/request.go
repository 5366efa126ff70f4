package httpx

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/eventloop"
	"queend/api/internal/transport"
	"queend/broker"
)

// Request is one request and its answer. It, and every byte slice it gives, is
// good until the handler returns; strings may be kept.
type Request struct {
	Ctx    *fasthttp.RequestCtx
	Server *Server
	Route  *Route
	Query  Query

	Broker   *broker.Broker
	Tenant   queend.ID
	Producer *string // subject of the caller's token, nil without one

	coding *transport.Coding // of the body as it was sent; nil when it has none
	Origin string            // of the web page that may read the answer; "" when none may

	RequestID     string // see id
	Code          string // of the refusal that was answered, as clients see it
	RequestedWait int64  // how long the client has asked to wait for something, microseconds

	pathValues [][]byte // segments of the path, decoded
	segments   [8][]byte

	// Of a request that express answers, which must not wait.
	Turn       *broker.Turn
	LoopConn   *eventloop.Conn
	MustWait   bool          // it cannot be answered without; nothing has changed
	Leased     bool          // a long poll has claimed messages, which go back if its client has gone
	PopTimeout time.Duration // how long a pop may take in all
}

// Param returns the segment of the path that the route calls :name. A name that
// the route does not have is a mistake of the handler and panics.
func (r *Request) Param(name string) string {
	for i, segment := range r.Route.segments {
		if len(segment) > 0 && segment[0] == ':' && segment[1:] == name {
			return string(r.pathValues[i])
		}
	}
	panic("api: route " + r.Route.Pattern + " has no parameter " + name)
}

// Body returns the body of the request, inflated if it was sent compressed. It is
// overwritten once the handler has returned: copy what is kept.
func (r *Request) Body() []byte { return r.Ctx.PostBody() }

// header returns a header of the request, "" when it is absent.
func (r *Request) header(name string) string { return string(r.Ctx.Request.Header.Peek(name)) }

// Port returns the port the request came in at.
func (r *Request) Port() int {
	if address, ok := r.Ctx.LocalAddr().(*net.TCPAddr); ok {
		return address.Port
	}
	return 0
}

// overTLS reports whether the request came over TLS.
func (r *Request) overTLS() bool {
	c := transport.Underlying(r.Ctx.Conn())
	if c == nil {
		return false
	}
	_, is := c.Conn.(*tls.Conn)
	return is
}

// WriteJSON answers with a JSON body, which write appends to the buffer it is given.
func (r *Request) WriteJSON(status int, write func(dst []byte) []byte) {
	r.Ctx.SetStatusCode(status)
	r.Ctx.SetContentType("application/json")
	buffer := r.Ctx.Response.SwapBody(nil)
	r.Ctx.Response.SwapBody(write(buffer[:0]))
}

// fail answers with the error body. The code may be "", then it is left out.
func (r *Request) fail(status int, code, text string) {
	r.Code = code
	r.WriteJSON(status, func(dst []byte) []byte { return appendError(dst, code, text) })
}

// NoContent answers 204, which has no body and no Content-Length, with headers
// given as name, value, name, value.
func (r *Request) NoContent(headers ...string) {
	r.Ctx.Response.ResetBody()
	r.Ctx.SetContentType("")
	r.Ctx.SetStatusCode(fasthttp.StatusNoContent)
	for i := 0; i+1 < len(headers); i += 2 {
		r.SetHeader(headers[i], headers[i+1])
	}
}

// SetHeader sets a header of the answer.
func (r *Request) SetHeader(name, value string) { r.Ctx.Response.Header.Set(name, value) }

// WatchHangup returns a channel that is closed when the client hangs up. The handler
// must call stop before it returns, and may watch once at a time.
func (r *Request) WatchHangup() (gone <-chan struct{}, stop func()) {
	return r.Server.Hangups.Watch(r.Ctx.Conn())
}

// ClientGone reports whether the client has hung up by now.
func (r *Request) ClientGone() bool {
	if r.LoopConn != nil {
		return r.LoopConn.HungUp()
	}
	return transport.HungUp(r.Ctx.Conn())
}

// Respond answers with a value as encoding/json writes it. It is for answers
// without payloads, which must go out byte for byte.
func (r *Request) Respond(status int, value any) {
	r.WriteJSON(status, func(dst []byte) []byte {
		o := Output{Buf: dst}
		o.Value(value)
		return o.Buf
	})
}

// StatementContext is the context of one management call.
func (r *Request) StatementContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), r.Server.StatementTimeout)
}

// BadRequest answers 400 with a text.
func (r *Request) BadRequest(text string) {
	r.fail(fasthttp.StatusBadRequest, string(broker.CodeBadRequest), text)
}
