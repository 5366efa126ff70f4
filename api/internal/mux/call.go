package mux

import (
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
)

// call is one request on a connection, with its response.
type call struct {
	httpx.Call
	conn *conn
	id   int
}

var calls = sync.Pool{New: func() any { return new(call) }}

// newCall returns a call whose body has its length, but is still to be read.
func newCall(c *conn, h *head) *call {
	call := calls.Get().(*call) // the pool holds nothing else
	request := &call.Ctx.Request
	if call.conn != c {
		call.conn, call.Memory = c, c.server.Reads.NewShare()
		call.Ctx.Init2(c.socket, c.server.HTTP.Logger, false)
		c.header.CopyTo(&request.Header)
	}
	call.id = h.id
	call.Open()
	request.Header.SetMethodBytes(h.method)
	request.SetRequestURIBytes(h.target)
	request.SwapBody(slices.Grow(request.SwapBody(nil)[:0], h.length)[:h.length])
	return call
}

// serve runs the handler and sends the response.
func (call *call) serve() {
	c, response := call.conn, &call.Ctx.Response
	defer c.release()
	c.server.ServeCall(&call.Call)
	rest, err := call.sendParts(response)
	others := c.forget(call.id)
	if err != nil { // as on a plain connection, only its end can tell that a response has broken off
		transport.Abort(c.socket.NetConn())
	}
	last := func(dst []byte) []byte { return appendLast(dst, call.id, &response.Header, rest) }
	mustFlush := c.out.add(last, call.Undo)
	call.recycle()
	if !mustFlush {
		return
	}
	if others {
		runtime.Gosched() // those that the same commit has released can then share the write
	}
	c.out.flush()
}

// sendParts sends all of the body but its last part, which it returns.
func (call *call) sendParts(response *fasthttp.Response) (rest []byte, err error) {
	if !response.IsBodyStream() {
		for rest = response.Body(); len(rest) > partBytes && err == nil; rest = rest[partBytes:] {
			err = call.sendPart(rest[:partBytes])
		}
		return rest, err
	}
	buffer := make([]byte, partBytes)
	for err == nil {
		var n int
		if n, err = response.BodyStream().Read(buffer); errors.Is(err, io.EOF) {
			return buffer[:n], nil
		} else if err == nil {
			err = call.sendPart(buffer[:n])
		}
	}
	return nil, err
}

func (call *call) sendPart(part []byte) error {
	out := &call.conn.out
	if out.add(func(dst []byte) []byte { return appendPart(dst, call.id, part) }, nil) {
		out.flush()
	}
	return out.failure()
}

// recycle must not be called while the call can be cancelled.
func (call *call) recycle() {
	call.Ctx.Response.ReleaseBody(maxBodyBytes)
	call.Ctx.Response.Reset() // this also ends a streamed response
	call.Memory.Release()
	call.Undo = nil
	calls.Put(call)
}
