package api

import (
	"time"

	"github.com/valyala/fasthttp"

	"queend/broker"
)

// commitPatience is how long the event loop waits for the commit of a turn. A sync can
// hang for minutes and cannot be interrupted. After this time the connections of the turn
// wait for it on goroutines, each until its deadline, and the loop serves the others.
const commitPatience = 50 * time.Millisecond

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

// turnAnswer is what is kept of an answer of the loop until its turn is durable: enough
// to answer with an error instead.
type turnAnswer struct {
	timing
	caller *caller
	size   int           // bytes on the wire
	limit  time.Duration // of the request; 0 when the answer does not depend on the log
	origin string        // see request
	leased bool          // likewise
}

// sendHeld sends the answers of a turn whose commit was not done when they left the loop.
// Each goes out when it is true, or is replaced by the error that the request would
// have got on a goroutine.
func (s *server) sendHeld(c *conn, who *caller, out []byte) error {
	for i := range who.held {
		a := &who.held[i]
		answer := out[:a.size]
		out = out[a.size:]
		if i > 0 {
			a.began = s.now() // pipelined requests begin one after the other
		}
		if a.limit > 0 {
			left := a.limit - time.Duration(s.now()-a.began)*time.Microsecond
			if err := who.commit.wait(left); err != nil || a.leased && hungUp(c) {
				answer = s.failHeld(c, a, err)
			}
		}
		s.timed(&a.timing)
		if err := c.send(answer); err != nil {
			return err
		}
	}
	return nil
}

// failHeld returns the answer that takes the place of a, and gives back what a pop has
// claimed. Without an error, the client of a long poll has hung up meanwhile (R11).
func (s *server) failHeld(c *conn, a *turnAnswer, err error) []byte {
	r := &request{ctx: &fasthttp.RequestCtx{}, server: s, route: a.route, requestID: a.request, origin: a.origin}
	r.ctx.Response.Header.SetNoDefaultContentType(true)
	switch {
	case a.route.operation != "pop":
		r.refuse(err, a.route.operation)
	case err != nil:
		c.undone()
		r.popFailed(err)
	default:
		c.undone()
		r.noContent(emptyHeader, string(broker.EmptyNothing))
	}
	r.answered()
	a.status = r.ctx.Response.StatusCode()
	return []byte(r.ctx.Response.String())
}

// send writes answers that the loop has made.
func (c *conn) send(answers []byte) error {
	if err := c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, err := c.Write(answers)
	return err
}
