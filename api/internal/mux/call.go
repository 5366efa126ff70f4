package mux

import (
	"errors"
	"fmt"
	"io"
	"math"
	"runtime"
	"runtime/debug"
	"slices"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
)

// call is one request on a connection, with its response. It is reused with its goroutine (see pool).
type call struct {
	httpx.Call
	conn      *conn
	id        int
	isHandled bool          // a batch has set its response, or left that to Rest
	start     chan struct{} // receives for each request, and is closed after the last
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

// serve runs the handler on the call's goroutine, and sends the response.
func (call *call) serve() {
	c, response := call.conn, &call.Ctx.Response
	if !call.isHandled {
		c.server.ServeCall(&call.Call)
	} else if call.Rest != nil {
		call.Rest()
	}
	rest, err := call.sendParts(response)
	if err != nil { // as on a plain connection, only its end can tell that a response has broken off
		c.out.abort()
	}
	var undos []undo
	if call.Undo != nil {
		undos = append(undos, undo{math.MaxInt, call.Undo})
	}
	var others bool
	mustFlush := c.out.add(func(dst []byte) []byte {
		others = c.forget(call.id) // before the client can learn of it
		return appendLast(dst, call.id, &response.Header, rest)
	}, undos...)
	call.reset()
	if mustFlush {
		if others {
			runtime.Gosched() // those that the same commit has released can then share the write
		}
		c.out.flush()
	}
	c.calls.put(call)
}

// reset drops the response.
func (call *call) reset() {
	call.Ctx.Response.ReleaseBody(maxBodyBytes)
	call.Ctx.Response.Reset() // this also ends a streamed response
	call.Memory.Release()
	call.Undo, call.Rest, call.isHandled = nil, nil, false
}

// sendParts sends all of the body but its last part, which it returns.
func (call *call) sendParts(response *fasthttp.Response) (rest []byte, err error) {
	if !response.IsBodyStream() {
		for rest = response.Body(); len(rest) > partBytes && err == nil; rest = rest[partBytes:] {
			err = call.sendPart(rest[:partBytes])
		}
		return rest, err
	}
	defer func() {
		if reason := recover(); reason != nil { // the rest of a streamed response's handler runs here
			err = fmt.Errorf("%v", reason)
			call.conn.server.Log.Error("a handler panicked", "reason", reason, "stack", string(debug.Stack()))
		}
	}()
	buffer := make([]byte, partBytes)
	for err == nil {
		var n int
		n, err = response.BodyStream().Read(buffer)
		if errors.Is(err, io.EOF) {
			return buffer[:n], nil
		}
		if err == nil {
			err = call.sendPart(buffer[:n])
		}
	}
	return nil, err
}

func (call *call) sendPart(part []byte) error {
	out := &call.conn.out
	if out.add(func(dst []byte) []byte { return appendPart(dst, call.id, part) }) {
		out.flush()
	}
	return out.failure()
}
