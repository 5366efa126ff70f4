package data

import (
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
	"queend/broker"
)

// maxCommitWait is how long the event loop waits for the commit of a turn. A sync can
// hang for minutes and cannot be interrupted. After this time the connections of the turn
// wait for it on goroutines, each until its deadline, and the loop serves the others.
const maxCommitWait = 50 * time.Millisecond

// commit is the end of a turn, for which several goroutines may come to wait.
type commit struct {
	turn *broker.Turn
	done chan struct{}
	err  error // set before done is closed
}

func (c *commit) run() {
	c.err = c.turn.End()
	close(c.done)
}

// result returns nil if the turn is durable, the failure of the log, or
// broker.ErrDeadline while the commit is running.
func (c *commit) result() error {
	select {
	case <-c.done:
		return c.err
	default:
		return broker.ErrDeadline
	}
}

// wait returns the result when the commit has ended, or after limit.
func (c *commit) wait(limit time.Duration) error {
	select {
	case <-c.done:
	case <-time.After(limit):
	}
	return c.result()
}

// pendingResponse is what is kept of an answer of the loop until its turn is durable: enough
// to answer with an error instead.
type pendingResponse struct {
	httpx.Timing
	client *loopClient
	size   int           // bytes on the wire
	limit  time.Duration // of the request; 0 when the answer does not depend on the log
	origin string        // see request
	leased bool          // likewise
}

// sendHeld sends the answers of a turn whose commit was not done when they left the loop.
// Each goes out when it is true, or is replaced by the error that the request would
// have got on a goroutine.
func sendHeld(s *httpx.Server, c *transport.Conn, client *loopClient, out []byte) error {
	for i := range client.held {
		a := &client.held[i]
		resp := out[:a.size]
		out = out[a.size:]
		if i > 0 {
			a.Began = s.Now() // pipelined requests begin one after the other
		}
		if a.limit > 0 {
			left := a.limit - time.Duration(s.Now()-a.Began)*time.Microsecond
			if err := client.commit.wait(left); err != nil || a.leased && transport.HungUp(c) {
				resp = failHeld(s, c, a, err)
			}
		}
		s.Observe(&a.Timing)
		if err := c.Send(resp); err != nil {
			return err
		}
	}
	return nil
}

// failHeld returns the answer that takes the place of a, and gives back what a pop has
// claimed. Without an error, the client of a long poll has hung up meanwhile (R11).
func failHeld(s *httpx.Server, c *transport.Conn, a *pendingResponse, err error) []byte {
	r := &httpx.Request{Ctx: &fasthttp.RequestCtx{}, Server: s, Route: a.Route, RequestID: a.Request, Origin: a.origin}
	r.Ctx.Response.Header.SetNoDefaultContentType(true)
	switch {
	case a.Route.Operation != "pop":
		r.Refuse(err, a.Route.Operation)
	case err != nil:
		c.UndoResponse()
		popFailed(r, err)
	default:
		c.UndoResponse()
		r.NoContent(EmptyHeader, string(broker.EmptyNothing))
	}
	r.Finish()
	a.Status = r.Ctx.Response.StatusCode()
	return []byte(r.Ctx.Response.String())
}
