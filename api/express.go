package api

import (
	"bufio"
	"bytes"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/eventloop"
	"queend/broker"
)

// express answers pushes, pops and acks on one goroutine, as long as they are small,
// whole, and need not wait for anything but the log: that is what most clients send
// nearly always. What comes in one turn of the loop shares one commit.
//
// A connection begins with fasthttp, which serves everything. It comes here after a
// request that could have been answered here, and goes back with the first one that
// cannot. Whatever is unusual goes back, so that there is one place that answers it.
type express struct {
	server   *server
	listener *listener
	handed   *sync.WaitGroup // counts the goroutines of connections that have left the loop
	most     int             // bytes of a request that is answered here
	turn     *broker.Turn    // of the broker, once a turn of the loop has needed one
	ctx      fasthttp.RequestCtx
	request  request      // the one being answered
	head     bytes.Reader // of the request being read
	reader   *bufio.Reader
	writer   *bufio.Writer
	answered []turnAnswer // of this turn
	commit   *commit      // of this turn, between Commit and End
}

// caller is what belongs to a connection of the loop.
type caller struct {
	conn *eventloop.Conn
	poll *poll
	undo func() // if the answer cannot be written

	// Of a connection that leaves before its answers are durable.
	held   []turnAnswer
	commit *commit
}

// callerOf returns the loop's state for the connection of a fast-path request.
func callerOf(r *request) *caller { return r.conn.State.(*caller) } //nolint:errcheck // Serve has set it

// poll is a pop that waits for messages.
type poll struct {
	*broker.Poll
	req     broker.PopRequest
	request request // its context is that of another request by now
	path    string
	began   int64
}

func newExpress(s *server, l *listener, handed *sync.WaitGroup) *express {
	e := &express{server: s, listener: l, handed: handed, most: min(expressBytes, s.bodies.most), reader: bufio.NewReaderSize(nil, readBufferBytes), writer: bufio.NewWriter(nil)}
	e.ctx.Init2(nil, s.http.Logger, false)
	e.ctx.Response.Header.SetNoDefaultContentType(true)
	return e
}

// Begin does nothing: a turn of the loop that only gives connections away, as for
// /health, must not wait for the log.
func (e *express) Begin() {}

// beginTurn begins a turn of the broker unless there is one; false while it boots.
func (e *express) beginTurn() bool {
	if b := e.server.broker.Load(); b != nil && e.turn == nil {
		e.turn = b.BeginTurn()
	}
	return e.turn != nil
}

// CanWait reports whether the commit of the turn holds up no message.
func (e *express) CanWait() bool { return e.turn != nil && e.turn.CanWait() }

// Commit returns the call that makes the turn durable.
func (e *express) Commit() (call func(), patience time.Duration) {
	if e.turn == nil {
		return nil, 0
	}
	e.commit = &commit{turn: e.turn, done: make(chan struct{})}
	e.turn = nil
	return e.commit.run, min(commitPatience, e.server.pushTimeout, e.server.statementTimeout)
}

// End lets the answers of the turn leave. If its commit is still running or has failed,
// the connections leave the loop with them instead (see sendHeld), so there is no error.
func (e *express) End() error {
	open := e.commit
	if e.commit = nil; open != nil && open.result() == nil {
		open = nil
	}
	for i := range e.answered {
		a := &e.answered[i]
		if open == nil {
			e.server.timed(&a.timing)
			continue
		}
		a.caller.held, a.caller.commit = append(a.caller.held, *a), open
		a.caller.conn.Hold()
	}
	clear(e.answered)
	e.answered = e.answered[:0]
	return nil
}

// headBytes is about what the head of an answer takes.
const headBytes = 256

var headEnd = []byte("\r\n\r\n")

// Serve answers one request, if it is there as a whole. Only the rest of a body is waited
// for here; a head in pieces is left to fasthttp, which has the time-out for it.
func (e *express) Serve(c *eventloop.Conn, in []byte) (used int, next eventloop.Next) {
	end := bytes.Index(in, headEnd) + len(headEnd)
	if end < len(headEnd) {
		return 0, eventloop.Hand
	}
	began := e.server.now()
	r := e.read(in[:end])
	// A pop must be the first answer of its connection in a turn. It may park, and its
	// answer may be large or have to be given back, which cannot be mixed with others.
	if r == nil || r.route.operation == "pop" && c.HasAnswers() {
		return 0, eventloop.Hand
	}
	length := max(e.ctx.Request.Header.ContentLength(), 0)
	if end+length > len(in) {
		return 0, eventloop.More
	}
	if !e.beginTurn() {
		return 0, eventloop.Hand
	}
	e.ctx.Request.SetBodyRaw(in[end : end+length])
	end += length
	who, _ := c.State.(*caller)
	if who == nil {
		who = &caller{conn: c}
		c.State = who
	}
	r.turn, r.conn = e.turn, c
	func() {
		defer r.survive()
		if r.accepted(length, nil) {
			r.route.handler(r)
		}
	}()
	switch {
	case r.mustWait:
		return 0, eventloop.Hand
	case who.poll != nil:
		who.poll.began = began
		return end, eventloop.Wait
	}
	return end, e.answer(r, began, "")
}

// read returns the request that a head begins, nil if it is not one for express.
func (e *express) read(head []byte) *request {
	e.ctx.Request.Reset()
	e.ctx.Response.Reset()
	e.head.Reset(head)
	e.reader.Reset(&e.head)
	header := &e.ctx.Request.Header
	// What is left over follows an empty line that ends with a bare line feed.
	if header.Read(e.reader) != nil || e.reader.Buffered()+e.head.Len() > 0 {
		return nil
	}
	if !header.IsHTTP11() || header.ConnectionClose() || len(header.Peek("Expect"))+len(header.Peek("Content-Encoding")) > 0 {
		return nil
	}
	if length := header.ContentLength(); length == chunkedLength || length > e.most {
		return nil
	}
	// ctx.URI would parse the target itself and hide the error, for which fasthttp answers 400.
	e.ctx.Request.SetURI(&noURI)
	if e.ctx.URI().Parse(header.Host(), header.RequestURI()) != nil {
		return nil
	}
	r := &e.request
	*r = request{ctx: &e.ctx, server: e.server, query: query{args: e.ctx.QueryArgs()}}
	if r.findRoute() != nil || r.route == nil || !r.route.express {
		return nil
	}
	return r
}

var noURI fasthttp.URI

// answer has the answer of r leave at the end of the turn. path is that of a request
// whose context is gone, "" otherwise.
func (e *express) answer(r *request, began int64, path string) eventloop.Next {
	next := eventloop.More
	if e.server.closing.Load() {
		next = eventloop.Close
		e.ctx.Response.SetConnectionClose()
	}
	r.answered()
	a := turnAnswer{timing: r.timing(began), caller: callerOf(r), limit: r.timeLimit(), origin: r.origin, leased: r.leased}
	if path != "" {
		a.path = path
	}
	r.conn.Append(func(dst []byte) []byte {
		out := appender{slices.Grow(dst, headBytes+len(e.ctx.Response.Body()))}
		e.writer.Reset(&out)
		_ = e.ctx.Response.Write(e.writer) //nolint:errcheck // an appender takes everything
		_ = e.writer.Flush()               //nolint:errcheck // likewise
		a.size = len(out.bytes) - len(dst)
		return out.bytes
	})
	e.answered = append(e.answered, a)
	return next
}

// timeLimit is how long the answer of r may wait for the log; 0 for a refusal, which
// need not.
func (r *request) timeLimit() time.Duration {
	switch {
	case r.ctx.Response.StatusCode() >= fasthttp.StatusBadRequest:
		return 0
	case r.route.operation == "pop":
		return r.popLimit
	case r.route.operation == "push":
		return r.server.pushTimeout
	}
	return r.server.statementTimeout
}

// appender collects what is written.
type appender struct{ bytes []byte }

// Write never fails.
func (a *appender) Write(b []byte) (int, error) {
	a.bytes = append(a.bytes, b...)
	return len(b), nil
}

// Resume looks for messages again.
func (e *express) Resume(c *eventloop.Conn) eventloop.Next {
	who := c.State.(*caller)
	q := who.poll
	if q == nil || !e.beginTurn() {
		return eventloop.Wait
	}
	res, done, err := e.turn.Next(q.Poll)
	if !done {
		return eventloop.Wait
	}
	return e.answerPoll(who, res, err)
}

func (e *express) answerPoll(who *caller, res *broker.PopResult, err error) eventloop.Next {
	q := who.poll
	who.poll = nil
	e.ctx.Request.Reset()
	e.ctx.Response.Reset()
	r := &q.request
	r.ctx = &e.ctx
	r.answerPop(&q.req, res, err)
	return e.answer(r, q.began, q.path)
}

// Gone ends the wait of a client that has hung up. It gets an empty answer, as on a
// goroutine, since it may have closed only its sending direction.
func (e *express) Gone(c *eventloop.Conn) {
	if who := c.State.(*caller); who.poll != nil { // Serve has set it
		who.poll.Leave()
		e.answerPoll(who, who.poll.Empty(), nil)
	}
}

// Answered is told what became of an answer.
func (e *express) Answered(c *eventloop.Conn, written bool) {
	who, _ := c.State.(*caller)
	if who == nil || who.undo == nil {
		return
	}
	if undo := who.undo; !written {
		undo()
	}
	who.undo = nil
}

// Leave gives a connection to fasthttp, with what it has sent and what it has to get.
func (e *express) Leave(c *eventloop.Conn, fd int, in, out []byte) {
	own := e.listener.takeBack(in, c.Quiet())
	who, _ := c.State.(*caller) // nil if it has had no answer here
	if who != nil {
		own.undo = who.undo
	}
	s := e.server
	e.handed.Go(func() {
		if !own.attach(fd) {
			own.undone()
			e.Closed()
			return
		}
		var err error
		if who != nil && who.commit != nil {
			err = s.sendHeld(own, who, out)
		} else if len(out) > 0 {
			err = own.send(out)
		}
		if err != nil || len(out) > 0 && s.closing.Load() {
			_ = own.Close() //nolint:errcheck // there is nobody left to tell
			return
		}
		_ = s.http.ServeConn(own) //nolint:errcheck // it has logged what there is to say
	})
}

// attach makes c a connection of package net, which takes another descriptor for a
// moment. Without one it waits, as Accept does; false when none comes.
func (c *conn) attach(fd int) bool {
	file := os.NewFile(uintptr(fd), "connection")
	defer file.Close()
	for pause := firstPause; pause <= longestPause; pause *= 2 {
		var err error
		if c.Conn, err = net.FileConn(file); err == nil {
			return true
		}
		if !passes(err) || !c.of.wait(pause) {
			return false
		}
	}
	return false
}

// Closed counts a connection that is no more.
func (e *express) Closed() { e.listener.uncount() }
