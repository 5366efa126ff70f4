package api

import (
	"bufio"
	"bytes"
	"net"
	"os"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/eventloop"
	"queend/broker"
)

// express answers pushes, pops and acks on one goroutine, as long as they are small,
// whole, and need not wait for anything but the log: that is what most clients send
// nearly always. What comes in one turn of the loop shares one commit, and nobody is
// woken for it.
//
// A connection begins with fasthttp, which serves everything. It comes here after a
// request that could have been answered here, and goes back with the first one that
// cannot.
type express struct {
	server   *Server
	listener *listener
	most     int          // bytes of a request that is answered here
	turn     *broker.Turn // of the broker, while the loop is in one
	ctx      fasthttp.RequestCtx
	request  request      // the one being answered
	head     bytes.Reader // of the request being read
	reader   *bufio.Reader
	writer   *bufio.Writer
	answered []timing // of this turn
}

// caller is what belongs to a connection of the loop.
type caller struct {
	poll *poll
	undo func() // if the answer cannot be written
}

// poll is a pop that waits for messages.
type poll struct {
	*broker.Poll
	req     broker.PopRequest
	request request // its context is that of another request by now
	path    string
	began   int64
}

const (
	// expressBytes bounds requests that are answered here: larger ones keep others
	// waiting, and are better carried out side by side.
	expressBytes = 32 << 10
	// calmRequests is how many a connection that was sent back must make before it
	// is taken again.
	calmRequests = 16
)

// expressRoutes are those that may be answered by express.
var expressRoutes = map[string]bool{
	"/api/v1/push": true, "/api/v1/ack": true, "/api/v1/ack/batch": true,
	"/api/v1/pop": true, "/api/v1/pop/queue/:queue": true, "/api/v1/pop/queue/:queue/partition/:partition": true,
}

func newExpress(s *Server, l *listener) *express {
	e := &express{server: s, listener: l, most: min(expressBytes, s.http.MaxRequestBodySize), reader: bufio.NewReaderSize(nil, readBufferBytes), writer: bufio.NewWriter(nil)}
	e.ctx.Init2(nil, s.http.Logger, false)
	e.ctx.Response.Header.SetNoDefaultContentType(true)
	return e
}

// Begin begins a turn of the broker.
func (e *express) Begin() {
	if b := e.server.broker.Load(); b != nil {
		e.turn = b.BeginTurn()
	}
}

// CanWait reports whether the commit of the turn holds up no message.
func (e *express) CanWait() bool { return e.turn != nil && e.turn.CanWait() }

// End makes the turn durable.
func (e *express) End() error {
	if e.turn == nil {
		return nil
	}
	err := e.turn.End()
	e.turn = nil
	for i := range e.answered {
		e.server.timed(&e.answered[i])
	}
	clear(e.answered)
	e.answered = e.answered[:0]
	return err
}

// headBytes is about what the head of an answer takes.
const headBytes = 256

var headEnd = []byte("\r\n\r\n")

// Serve answers one request, if it is there as a whole.
func (e *express) Serve(c *eventloop.Conn, in []byte) (used int, next eventloop.Next) {
	end := bytes.Index(in, headEnd) + len(headEnd)
	if end < len(headEnd) {
		if len(in) > readBufferBytes {
			return 0, eventloop.Hand
		}
		return 0, eventloop.More
	}
	began := e.server.now()
	r := e.read(in[:end])
	if r == nil {
		return 0, eventloop.Hand
	}
	if length := e.ctx.Request.Header.ContentLength(); length > 0 {
		if end+length > len(in) {
			return 0, eventloop.More
		}
		e.ctx.Request.SetBodyRaw(in[end : end+length])
		end += length
	}
	who, _ := c.State.(*caller)
	if who == nil {
		who = &caller{}
		c.State = who
	}
	r.turn, r.conn, r.caller = e.turn, c, who
	func() {
		defer r.survive()
		r.route.handler(r)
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
	if e.turn == nil || header.Read(e.reader) != nil || !header.IsHTTP11() || header.ConnectionClose() || len(header.Peek("Expect")) > 0 {
		return nil
	}
	if length := header.ContentLength(); header.IsPost() && length <= 0 || length > e.most ||
		header.IsGet() && len(header.Peek("Content-Length"))+len(header.Peek("Transfer-Encoding")) > 0 {
		return nil
	}
	r := &e.request
	*r = request{ctx: &e.ctx, server: e.server}
	segments, err := splitPath(e.ctx.URI().PathOriginal(), r.segments[:0])
	if err != nil {
		return nil
	}
	if r.route = e.server.routes.find(string(e.ctx.Method()), segments); r.route == nil || !r.route.express {
		return nil
	}
	r.values, r.query = segments, query{args: e.ctx.QueryArgs()}
	return r
}

// answer has the answer of r leave at the end of the turn. path is that of a request
// whose context is gone, "" otherwise.
func (e *express) answer(r *request, began int64, path string) eventloop.Next {
	next := eventloop.More
	if e.server.closing.Load() {
		next = eventloop.Close
		e.ctx.Response.SetConnectionClose()
	}
	r.answered()
	r.conn.Append(func(dst []byte) []byte {
		out := appender{slices.Grow(dst, headBytes+len(e.ctx.Response.Body()))}
		e.writer.Reset(&out)
		_ = e.ctx.Response.Write(e.writer) // an appender takes everything
		_ = e.writer.Flush()
		return out.bytes
	})
	t := r.timing(began)
	if path != "" {
		t.path = path
	}
	e.answered = append(e.answered, t)
	return next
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
	if e.turn == nil || q == nil {
		return eventloop.Wait
	}
	res, done, err := e.turn.Next(q.Poll)
	if !done {
		return eventloop.Wait
	}
	who.poll = nil
	e.ctx.Request.Reset()
	e.ctx.Response.Reset()
	r := &q.request
	r.ctx = &e.ctx
	r.answerPop(&q.req, res, err)
	return e.answer(r, q.began, q.path)
}

// Gone ends the wait of a client that has hung up.
func (e *express) Gone(c *eventloop.Conn) {
	if who := c.State.(*caller); who.poll != nil {
		who.poll.Leave()
		who.poll = nil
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
	own := &conn{of: e.listener, calm: -calmRequests}
	own.ahead.have = in
	if who, _ := c.State.(*caller); who != nil {
		own.undo = who.undo
	}
	go func() {
		if !own.attach(fd) {
			own.undone()
			e.Closed()
			return
		}
		if len(out) > 0 {
			_ = own.SetWriteDeadline(time.Now().Add(writeTimeout))
			if _, err := own.Write(out); err != nil {
				_ = own.Close()
				return
			}
		}
		_ = e.server.http.ServeConn(own) // it has logged what there is to say
	}()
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
func (e *express) Closed() { e.listener.open.Add(-1) }

// calms counts the requests in a row that express could have answered.
func (r *request) calms() {
	c := underlying(r.ctx.Conn())
	if c == nil {
		return
	}
	header := &r.ctx.Request.Header
	if !r.route.express || !header.IsHTTP11() || header.ConnectionClose() || len(r.body()) > expressBytes {
		c.calm = min(c.calm, 0)
		return
	}
	c.calm++
}
