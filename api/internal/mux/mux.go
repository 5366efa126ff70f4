// Package mux serves multiplexed connections, on which a client has many calls open at once
// (docs/reference/multiplexing.md). Calls that are sent together share a system call at both ends, and so do their
// responses. That is most of the cost of a small request.
//
// Each call goes through the same checks and the same handler as a plain request. The goroutine that reads a connection
// serves the common ones itself, in one commit batch for all that it has read. A call that has to wait, and any other,
// gets a goroutine of its own.
package mux

import (
	"bytes"
	"math"
	"net"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
)

// Routes has the route that opens a multiplexed connection.
var Routes httpx.Table

// protocol is the value of the header Upgrade.
const protocol = "queend-mux"

var _ = Routes.Add("GET /api/v1/mux", httpx.AnyToken, httpx.NoQueues, httpx.Plain(upgrade),
	httpx.Local|httpx.Upgrades|httpx.Strict)

// upgrade returns when the connection has ended, so that a shutdown waits for its calls as for any request.
func upgrade(r *httpx.Request) {
	header := &r.Ctx.Request.Header
	if !header.IsHTTP11() || !header.ConnectionUpgrade() || !bytes.EqualFold(header.Peek("Upgrade"), []byte(protocol)) {
		r.BadRequest("this route needs HTTP/1.1 with the headers Connection: Upgrade and Upgrade: " + protocol +
			", which a proxy may have removed")
		return
	}
	r.Broker = nil                  // a retired one must not stay in memory
	r.RequestedWait = math.MaxInt64 // its length is no latency
	r.Ctx.HijackSetNoResponse(true)
	r.Ctx.Hijack(func(net.Conn) {}) // fasthttp then lets go of the connection

	socket := transport.Underlying(r.Ctx.Conn())
	const switched = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " + protocol + "\r\n\r\n"
	if socket.Send([]byte(switched)) == nil {
		newConn(r.Server, socket, inherited(header)).serve()
	}
}

// inherited returns the headers that every call takes from the request which has opened its connection. A call has
// none of its own, so it cannot choose another token or tenant than the one that a proxy has seen.
func inherited(outer *fasthttp.RequestHeader) *fasthttp.RequestHeader {
	header := &fasthttp.RequestHeader{}
	for _, name := range [...]string{"Host", "Authorization", "X-Queen-Tenant", "X-Queen-Audit"} {
		if value := outer.Peek(name); len(value) > 0 {
			header.SetBytesV(name, value)
		}
	}
	return header
}
