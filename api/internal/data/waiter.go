package data

import (
	"queend/api/eventloop"
	"queend/api/internal/httpx"
)

// Waiter is a request of an httpx.InMemory route that waits on an event loop. Its methods get a copy of the request
// without the head and the body.
type Waiter interface {
	// Resume is called after LoopConn.Wake. It reports whether it has set the response.
	Resume(r *httpx.Request) (done bool)
	// Abandon sets the response for a client that has hung up.
	Abandon(r *httpx.Request)
}

// parked is a Waiter with its request.
type parked struct {
	Waiter
	request httpx.Request
	path    string
	began   int64
}

// Park makes a request of the fast path wait. The handler then returns without a response.
func Park(r *httpx.Request, w Waiter) {
	r.ID() // fix the id now, because other requests will reuse Ctx
	clientOf(r).parked = &parked{Waiter: w, request: *r, path: r.LoggedPath()}
}

// continueParked resumes or abandons a parked request.
func (e *FastPath) continueParked(client *loopClient, gone bool) eventloop.Next {
	p := client.parked
	e.last.forget()
	e.ctx.Request.Reset()
	e.ctx.Response.Reset()
	if gone {
		p.Abandon(&p.request)
	} else if !p.Resume(&p.request) {
		return eventloop.Wait
	}
	client.parked = nil
	return e.queueResponse(&p.request, p.began, p.path)
}
