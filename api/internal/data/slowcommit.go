package data

import (
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
	"queend/internal/broker"
	"queend/internal/engine"
)

// maxCommitWait is how long the event loop waits for a commit. A sync can hang for minutes and
// cannot be interrupted. After this time the connections of the batch wait for it on goroutines,
// each until its own deadline, and the loop serves the other connections.
const maxCommitWait = 50 * time.Millisecond

// commit is the commit of one batch. Several goroutines may wait for it.
type commit struct {
	batch *broker.CommitBatch
	now   func() int64
	done  chan struct{}

	// These are set before done is closed.
	err     error
	endedAt int64
}

func (c *commit) run() (durable bool) {
	c.err = c.batch.End()
	c.endedAt = c.now()
	close(c.done)
	return c.err == nil
}

// result returns nil if the batch is durable, the log's error if it failed, or engine.ErrDeadline
// while the commit is running.
func (c *commit) result() error {
	select {
	case <-c.done:
		return c.err
	default:
		return engine.ErrDeadline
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

// pendingResponse describes a response of the loop until its batch is durable, with enough detail
// to replace it by an error.
type pendingResponse struct {
	httpx.Timing
	client *loopClient
	size   int           // bytes on the wire
	limit  time.Duration // the request's timeout; 0 if the response does not depend on the log
	origin string        // see httpx.Request
	leased bool          // likewise
	where  bool          // its SentWhere
}

// sendHeld sends the responses of a connection that left the loop before their commit had
// succeeded. Each is sent once it is durable, or is replaced by the error that the request would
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

// failHeld returns the response that replaces a, and releases the messages that a pop has claimed.
// A nil err means that the client of a long poll has hung up meanwhile (R11).
func failHeld(s *httpx.Server, c *transport.Conn, a *pendingResponse, err error) []byte {
	r := &httpx.Request{Ctx: &fasthttp.RequestCtx{}, Server: s, Route: a.Route, RequestID: a.Request, Origin: a.origin}
	r.Ctx.Response.Header.SetNoDefaultContentType(true)
	switch {
	case !a.Route.Is(httpx.Claims):
		r.Refuse(err, a.Route.Operation)
	case err != nil:
		c.UndoResponse()
		popFailed(r, err)
	default:
		c.UndoResponse()
		r.SentWhere = a.where
		AbandonPoll(r)
	}
	r.Finish()
	a.Status = r.Ctx.Response.StatusCode()
	return []byte(r.Ctx.Response.String())
}
