package mux

import (
	"errors"
	"io"
	"runtime"
	"slices"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
)

// call is one request on a connection, with its response. It is reused with its goroutine (see pool).
type call struct {
	httpx.Call
	conn  *conn
	id    int
	start chan struct{} // receives for each request, and is closed after the last
}

func newCall(c *conn) *call {
	call := &call{conn: c, start: make(chan struct{}, 1)}
	call.Memory = c.server.Reads.NewShare()
	call.Ctx.Init2(c.socket, c.server.HTTP.Logger, false)
	c.header.CopyTo(&call.Ctx.Request.Header)
	c.served.Go(func() {
		for range call.start {
			call.serve()
		}
	})
	return call
}

// read reads the body that follows a head.
func (call *call) read(h *head, in io.Reader) error {
	call.id = h.id
	call.Open()
	request := &call.Ctx.Request
	request.Header.SetMethodBytes(h.method)
	request.SetRequestURIBytes(h.target)
	request.SwapBody(slices.Grow(request.SwapBody(nil)[:0], h.length)[:h.length])
	_, err := io.ReadFull(in, request.Body())
	return err
}

// serve runs the handler and sends the response.
func (call *call) serve() {
	c, response := call.conn, &call.Ctx.Response
	c.server.ServeCall(&call.Call)
	rest, err := call.sendParts(response)
	others := c.forget(call.id)
	if err != nil { // as on a plain connection, only its end can tell that a response has broken off
		transport.Abort(c.socket.NetConn())
	}
	last := func(dst []byte) []byte { return appendLast(dst, call.id, &response.Header, rest) }
	mustFlush := c.out.add(last, call.Undo)
	response.ReleaseBody(maxBodyBytes)
	response.Reset() // this also ends a streamed response
	call.Memory.Release()
	call.Undo = nil
	if mustFlush {
		if others {
			runtime.Gosched() // those that the same commit has released can then share the write
		}
		c.out.flush()
	}
	c.server.Calls.Free()
	c.calls.put(call)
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
