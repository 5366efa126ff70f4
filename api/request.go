package api

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/valyala/fasthttp"

	"queend"
	"queend/api/eventloop"
	"queend/broker"
)

// request is one request and its answer. It, and every byte slice it gives, is
// good until the handler returns; strings may be kept.
type request struct {
	ctx    *fasthttp.RequestCtx
	server *server
	route  *compiled
	query  query

	broker   *broker.Broker
	tenant   queend.ID
	producer *string // subject of the caller's token, nil without one

	coding *coding // of the body as it was sent; nil when it has none
	origin string  // of the web page that may read the answer; "" when none may

	requestID     string // see id
	code          string // of the refusal that was answered, as clients see it
	requestedWait int64  // how long the client has asked to wait for something, microseconds

	pathValues [][]byte // segments of the path, decoded
	segments   [8][]byte

	// Of a request that express answers, which must not wait.
	turn       *broker.Turn
	loopConn   *eventloop.Conn
	mustWait   bool          // it cannot be answered without; nothing has changed
	leased     bool          // a long poll has claimed messages, which go back if its client has gone
	popTimeout time.Duration // how long a pop may take in all
}

// param returns the segment of the path that the route calls :name. A name that
// the route does not have is a mistake of the handler and panics.
func (r *request) param(name string) string {
	for i, segment := range r.route.segments {
		if len(segment) > 0 && segment[0] == ':' && segment[1:] == name {
			return string(r.pathValues[i])
		}
	}
	panic("api: route " + r.route.pattern + " has no parameter " + name)
}

// body returns the body of the request, inflated if it was sent compressed. It is
// overwritten once the handler has returned: copy what is kept.
func (r *request) body() []byte { return r.ctx.PostBody() }

// header returns a header of the request, "" when it is absent.
func (r *request) header(name string) string { return string(r.ctx.Request.Header.Peek(name)) }

// port returns the port the request came in at.
func (r *request) port() int {
	if address, ok := r.ctx.LocalAddr().(*net.TCPAddr); ok {
		return address.Port
	}
	return 0
}

// overTLS reports whether the request came over TLS.
func (r *request) overTLS() bool {
	c := underlying(r.ctx.Conn())
	if c == nil {
		return false
	}
	_, is := c.Conn.(*tls.Conn)
	return is
}

// writeJSON answers with a JSON body, which write appends to the buffer it is given.
func (r *request) writeJSON(status int, write func(dst []byte) []byte) {
	r.ctx.SetStatusCode(status)
	r.ctx.SetContentType("application/json")
	buffer := r.ctx.Response.SwapBody(nil)
	r.ctx.Response.SwapBody(write(buffer[:0]))
}

// fail answers with the error body. The code may be "", then it is left out.
func (r *request) fail(status int, code, text string) {
	r.code = code
	r.writeJSON(status, func(dst []byte) []byte { return appendError(dst, code, text) })
}

// noContent answers 204, which has no body and no Content-Length, with headers
// given as name, value, name, value.
func (r *request) noContent(headers ...string) {
	r.ctx.Response.ResetBody()
	r.ctx.SetContentType("")
	r.ctx.SetStatusCode(fasthttp.StatusNoContent)
	for i := 0; i+1 < len(headers); i += 2 {
		r.setHeader(headers[i], headers[i+1])
	}
}

// setHeader sets a header of the answer.
func (r *request) setHeader(name, value string) { r.ctx.Response.Header.Set(name, value) }

// watchHangup returns a channel that is closed when the client hangs up. The handler
// must call stop before it returns, and may watch once at a time.
func (r *request) watchHangup() (gone <-chan struct{}, stop func()) {
	return r.server.hangups.Watch(r.ctx.Conn())
}

// clientGone reports whether the client has hung up by now.
func (r *request) clientGone() bool {
	if r.loopConn != nil {
		return r.loopConn.HungUp()
	}
	return hungUp(r.ctx.Conn())
}

// respond answers with a value as encoding/json writes it. It is for answers
// without payloads, which must go out byte for byte.
func (r *request) respond(status int, value any) {
	r.writeJSON(status, func(dst []byte) []byte {
		o := output{buf: dst}
		o.value(value)
		return o.buf
	})
}

// statementContext is the context of one management call.
func (r *request) statementContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), r.server.statementTimeout)
}

// badRequest answers 400 with a text.
func (r *request) badRequest(text string) {
	r.fail(fasthttp.StatusBadRequest, string(broker.CodeBadRequest), text)
}
