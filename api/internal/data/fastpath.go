package data

import (
	"bufio"
	"bytes"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/eventloop"
	"queend/api/internal/httpx"
	"queend/api/internal/transport"
	"queend/broker"
)

// FastPath answers pushes, pops and acks on one goroutine, as long as they are small,
// whole, and need not wait for anything but the log: that is what most clients send
// nearly always. What comes in one turn of the loop shares one commit.
//
// A connection begins with fasthttp, which serves everything. It comes here after a
// request that could have been answered here, and goes back with the first one that
// cannot. Whatever is unusual goes back, so that there is one place that answers it.
type fastPath struct {
	server   *httpx.Server
	listener *transport.Listener
	handed   *sync.WaitGroup // counts the goroutines of connections that have left the loop
	maxBytes int             // bytes of a request that is answered here
	turn     *broker.Turn    // of the broker, once a turn of the loop has needed one
	ctx      fasthttp.RequestCtx
	request  httpx.Request // the one being answered
	head     bytes.Reader  // of the request being read
	reader   *bufio.Reader
	writer   *bufio.Writer
	pending  []pendingResponse // of this turn
	commit   *commit           // of this turn, between Commit and End
}

// loopClient is what belongs to a connection of the loop.
type loopClient struct {
	conn *eventloop.Conn
	poll *poll
	undo func() // if the answer cannot be written

	// Of a connection that leaves before its answers are durable.
	held   []pendingResponse
	commit *commit
}

// clientOf returns the loop's state for the connection of a fast-path request.
func clientOf(r *httpx.Request) *loopClient { return r.LoopConn.State.(*loopClient) } //nolint:errcheck // Serve has set it

// poll is a pop that waits for messages.
type poll struct {
	*broker.Poll
	req     broker.PopRequest
	request httpx.Request // its context is that of another request by now
	path    string
	began   int64
}

func NewFastPath(s *httpx.Server, l *transport.Listener, handed *sync.WaitGroup) *fastPath {
	e := &fastPath{server: s, listener: l, handed: handed, maxBytes: min(transport.FastPathBytes, s.Bodies.MaxBytes), reader: bufio.NewReaderSize(nil, transport.ReadBufferBytes), writer: bufio.NewWriter(nil)}
	e.ctx.Init2(nil, s.HTTP.Logger, false)
	e.ctx.Response.Header.SetNoDefaultContentType(true)
	return e
}

// Begin does nothing: a turn of the loop that only gives connections away, as for
// /health, must not wait for the log.
func (e *fastPath) Begin() {}

// beginTurn begins a turn of the broker unless there is one; false while it boots.
func (e *fastPath) beginTurn() bool {
	if b := e.server.Broker.Load(); b != nil && e.turn == nil {
		e.turn = b.BeginTurn()
	}
	return e.turn != nil
}

// CanWait reports whether the commit of the turn holds up no message.
func (e *fastPath) CanWait() bool { return e.turn != nil && e.turn.CanWait() }

// Commit returns the call that makes the turn durable.
func (e *fastPath) Commit() (call func(), patience time.Duration) {
	if e.turn == nil {
		return nil, 0
	}
	e.commit = &commit{turn: e.turn, done: make(chan struct{})}
	e.turn = nil
	return e.commit.run, min(maxCommitWait, e.server.PushTimeout, e.server.StatementTimeout)
}

// End lets the answers of the turn leave. If its commit is still running or has failed,
// the connections leave the loop with them instead (see sendHeld), so there is no error.
func (e *fastPath) End() error {
	open := e.commit
	if e.commit = nil; open != nil && open.result() == nil {
		open = nil
	}
	for i := range e.pending {
		a := &e.pending[i]
		if open == nil {
			e.server.Observe(&a.Timing)
			continue
		}
		a.client.held, a.client.commit = append(a.client.held, *a), open
		a.client.conn.Hold()
	}
	clear(e.pending)
	e.pending = e.pending[:0]
	return nil
}

// headBytes is about what the head of an answer takes.
const headBytes = 256

var headEnd = []byte("\r\n\r\n")

// Serve answers one request, if it is there as a whole. Only the rest of a body is waited
// for here; a head in pieces is left to fasthttp, which has the time-out for it.
func (e *fastPath) Serve(c *eventloop.Conn, in []byte) (used int, next eventloop.Next) {
	end := bytes.Index(in, headEnd) + len(headEnd)
	if end < len(headEnd) {
		return 0, eventloop.Hand
	}
	began := e.server.Now()
	r := e.read(in[:end])
	// A pop must be the first answer of its connection in a turn. It may park, and its
	// answer may be large or have to be given back, which cannot be mixed with others.
	if r == nil || r.Route.Operation == "pop" && c.HasAnswers() {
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
	client, _ := c.State.(*loopClient)
	if client == nil {
		client = &loopClient{conn: c}
		c.State = client
	}
	r.Turn, r.LoopConn = e.turn, c
	func() {
		defer r.RecoverPanic()
		if r.AcceptHead(length, nil) {
			r.Route.Handler(r)
		}
	}()
	switch {
	case r.MustWait:
		return 0, eventloop.Hand
	case client.poll != nil:
		client.poll.began = began
		return end, eventloop.Wait
	}
	return end, e.queueResponse(r, began, "")
}

// read returns the request that a head begins, nil if it is not one for express.
func (e *fastPath) read(head []byte) *httpx.Request {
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
	if length := header.ContentLength(); length == transport.ChunkedLength || length > e.maxBytes {
		return nil
	}
	// ctx.URI would parse the target itself and hide the error, for which fasthttp answers 400.
	e.ctx.Request.SetURI(&noURI)
	if e.ctx.URI().Parse(header.Host(), header.RequestURI()) != nil {
		return nil
	}
	r := &e.request
	*r = httpx.Request{Ctx: &e.ctx, Server: e.server, Query: httpx.Query{Args: e.ctx.QueryArgs()}}
	if r.FindRoute() != nil || r.Route == nil || !r.Route.FastPath {
		return nil
	}
	return r
}

var noURI fasthttp.URI

// queueResponse has the answer of r leave at the end of the turn. path is that of a request
// whose context is gone, "" otherwise.
func (e *fastPath) queueResponse(r *httpx.Request, began int64, path string) eventloop.Next {
	next := eventloop.More
	if e.server.Closing.Load() {
		next = eventloop.Close
		e.ctx.Response.SetConnectionClose()
	}
	r.Finish()
	a := pendingResponse{Timing: r.Timing(began), client: clientOf(r), limit: commitTimeout(r), origin: r.Origin, leased: r.Leased}
	if path != "" {
		a.Path = path
	}
	r.LoopConn.Append(func(dst []byte) []byte {
		out := appender{slices.Grow(dst, headBytes+len(e.ctx.Response.Body()))}
		e.writer.Reset(&out)
		_ = e.ctx.Response.Write(e.writer) //nolint:errcheck // an appender takes everything
		_ = e.writer.Flush()               //nolint:errcheck // likewise
		a.size = len(out.bytes) - len(dst)
		return out.bytes
	})
	e.pending = append(e.pending, a)
	return next
}

// commitTimeout is how long the answer of r may wait for the log; 0 for a refusal, which
// need not.
func commitTimeout(r *httpx.Request) time.Duration {
	switch {
	case r.Ctx.Response.StatusCode() >= fasthttp.StatusBadRequest:
		return 0
	case r.Route.Operation == "pop":
		return r.PopTimeout
	case r.Route.Operation == "push":
		return r.Server.PushTimeout
	}
	return r.Server.StatementTimeout
}

// appender collects what is written.
type appender struct{ bytes []byte }

// Write never fails.
func (a *appender) Write(b []byte) (int, error) {
	a.bytes = append(a.bytes, b...)
	return len(b), nil
}

// Resume looks for messages again.
func (e *fastPath) Resume(c *eventloop.Conn) eventloop.Next {
	client := c.State.(*loopClient)
	q := client.poll
	if q == nil || !e.beginTurn() {
		return eventloop.Wait
	}
	res, done, err := e.turn.Next(q.Poll)
	if !done {
		return eventloop.Wait
	}
	return e.finishPoll(client, res, err)
}

func (e *fastPath) finishPoll(client *loopClient, res *broker.PopResult, err error) eventloop.Next {
	q := client.poll
	client.poll = nil
	e.ctx.Request.Reset()
	e.ctx.Response.Reset()
	r := &q.request
	r.Ctx = &e.ctx
	respondPop(r, &q.req, res, err)
	return e.queueResponse(r, q.began, q.path)
}

// Gone ends the wait of a client that has hung up. It gets an empty answer, as on a
// goroutine, since it may have closed only its sending direction.
func (e *fastPath) Gone(c *eventloop.Conn) {
	if client := c.State.(*loopClient); client.poll != nil { // Serve has set it
		client.poll.Leave()
		e.finishPoll(client, client.poll.Empty(), nil)
	}
}

// Answered is told what became of an answer.
func (e *fastPath) Answered(c *eventloop.Conn, written bool) {
	client, _ := c.State.(*loopClient)
	if client == nil || client.undo == nil {
		return
	}
	if undo := client.undo; !written {
		undo()
	}
	client.undo = nil
}

// Leave gives a connection to fasthttp, with what it has sent and what it has to get.
func (e *fastPath) Leave(c *eventloop.Conn, fd int, in, out []byte) {
	own := e.listener.TakeBack(in, c.Quiet())
	client, _ := c.State.(*loopClient) // nil if it has had no answer here
	if client != nil {
		own.Undo = client.undo
	}
	s := e.server
	e.handed.Go(func() {
		if !own.Attach(fd) {
			own.UndoResponse()
			e.Closed()
			return
		}
		var err error
		if client != nil && client.commit != nil {
			err = sendHeld(s, own, client, out)
		} else if len(out) > 0 {
			err = own.Send(out)
		}
		if err != nil || len(out) > 0 && s.Closing.Load() {
			_ = own.Close() //nolint:errcheck // there is nobody left to tell
			return
		}
		_ = s.HTTP.ServeConn(own) //nolint:errcheck // it has logged what there is to say
	})
}

// Closed counts a connection that is no more.
func (e *fastPath) Closed() { e.listener.Uncount() }
