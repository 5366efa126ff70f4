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
	"queend/internal/broker"
	"queend/internal/engine"
	"queend/internal/membudget"
	"queend/internal/queue/consume"
)

// FastPath is the eventloop.Handler that serves pushes, pops, acks, their SQS actions, ephemeral traffic and
// key-value calls that are small and wait for nothing but the log, which is most traffic. All requests of one loop
// iteration form a broker.CommitBatch: they share one commit, and their responses are sent
// after it. It runs the same handlers as the goroutines do.
//
// Every connection starts with fasthttp. It moves to a loop after a request that the loop could
// have served, and moves back with the first one that it cannot. Everything unusual is handed back,
// so that only one place has to handle it.
type FastPath struct {
	server   *httpx.Server
	listener *transport.Listener
	handed   *sync.WaitGroup     // counts the goroutines of connections that have left the loop
	maxBytes int                 // largest body served here
	batch    *broker.CommitBatch // the open commit batch; nil until a request needs one
	broker   *broker.Broker      // of batch
	ctx      fasthttp.RequestCtx
	request  httpx.Request // the request being served
	head     bytes.Reader  // of the request being read
	last     lastHead      // the head that ctx and request hold
	reader   *bufio.Reader
	pending  []pendingResponse // responses of this batch
	urgent   bool              // the batch has a response that needs no commit

	// Between Commit and End, these belong to the batch before.
	commit    *commit
	committed []pendingResponse
}

// loopClient is the fast path's state for one connection.
type loopClient struct {
	conn   *eventloop.Conn
	memory *membudget.Share
	poll   *poll
	parked *parked
	undo   func() // runs if the response cannot be written
	served int    // requests since it came to the loop

	// Set when the connection leaves the loop before its responses are durable.
	held   []pendingResponse
	commit *commit

	// Used by Relay.
	bundle  *bundle   // has its unanswered push
	bundled time.Time // see transport.Conn
}

// clientOf returns the loop's state for the connection of a fast-path request.
func clientOf(r *httpx.Request) *loopClient { return r.LoopConn.State.(*loopClient) }

// poll is a long poll that is parked on the loop.
type poll struct {
	*consume.Poll
	req     consume.PopRequest
	respond PopResponder
	request httpx.Request // a copy; its Ctx has been reused by other requests
	path    string
	began   int64
}

// NewFastPath returns the handler for one event loop of the listener l.
func NewFastPath(s *httpx.Server, l *transport.Listener, handed *sync.WaitGroup) *FastPath {
	e := &FastPath{server: s, listener: l, handed: handed, maxBytes: min(transport.FastPathBytes, s.Bodies.MaxBytes), reader: bufio.NewReaderSize(nil, transport.ReadBufferBytes)}
	e.ctx.Init2(nil, s.HTTP.Logger, false)
	e.ctx.Response.Header.SetNoDefaultContentType(true)
	return e
}

// beginTurn starts a commit batch unless one is open. That happens on demand, because an iteration that only hands
// connections off, as for /health, must not wait for the log. It returns false during boot, and on a member
// of a cluster that does not lead or has lost the lead since the batch began.
func (e *FastPath) beginTurn() bool {
	b := e.server.Serving()
	if b != nil && e.batch == nil {
		e.batch, e.broker = b.BeginCommitBatch(), b
	}
	return b != nil && b == e.broker
}

// giveBroker sets the broker of r, and the commit batch if it needs one. It returns false if the loop has none.
func (e *FastPath) giveBroker(r *httpx.Request) bool {
	if r.Route.Is(httpx.InMemory) {
		r.Broker = e.server.Broker.Load() // nil on a member of a cluster
		return r.Broker != nil
	}
	if !e.beginTurn() {
		return false
	}
	r.Broker, r.Batch = e.broker, e.batch
	return true
}

// CanWait reports whether the batch has only acks whose delay holds up no message. When consumers
// keep up, an ack follows each push, and committing it alone would keep the disk busy when the next
// push arrives; so the loop may wait a millisecond for that push. An ack never waits if its
// partition has more messages or its group has no other pop parked, because its response is what
// lets the consumer continue.
func (e *FastPath) CanWait() bool { return e.batch != nil && !e.urgent && e.batch.CanWait() }

// Commit returns the call that makes the batch durable.
func (e *FastPath) Commit() (call func() bool, patience time.Duration) {
	e.closeBatch()
	return e.beginCommit()
}

func (e *FastPath) beginCommit() (call func() bool, patience time.Duration) {
	if e.batch == nil {
		return nil, 0
	}
	e.commit = &commit{batch: e.batch, now: e.server.Now, done: make(chan struct{})}
	e.batch, e.broker = nil, nil
	e.request.Broker, e.request.Batch = nil, nil // a retired broker must not stay in memory
	return e.commit.run, min(maxCommitWait, e.server.PushTimeout, e.server.StatementTimeout)
}

// closeBatch keeps the responses so far for End.
func (e *FastPath) closeBatch() { e.committed, e.pending, e.urgent = e.pending, e.committed, false }

// End releases the responses of the batch. If the commit is still running or has failed, their
// connections leave the loop with them instead (see sendHeld).
func (e *FastPath) End() {
	open := e.commit
	e.commit = nil
	var now int64
	if open == nil {
		now = e.server.Now()
	} else if open.result() == nil {
		now, open = open.endedAt, nil
	}
	for i := range e.committed {
		a := &e.committed[i]
		if open == nil {
			e.server.ObserveAt(&a.Timing, now)
			continue
		}
		a.client.held, a.client.commit = append(a.client.held, *a), open
		a.client.conn.Hold()
	}
	clear(e.committed)
	e.committed = e.committed[:0]
}

var headEnd = []byte("\r\n\r\n")

// Serve handles one request if all of it has arrived. It waits for the rest of a body, but hands an
// incomplete head to fasthttp, which enforces the timeout for it.
func (e *FastPath) Serve(c *eventloop.Conn, in []byte) (used int, next eventloop.Next) {
	end := bytes.Index(in, headEnd) + len(headEnd)
	if end < len(headEnd) {
		return 0, eventloop.Hand
	}
	began := e.server.Now()
	r := e.read(in[:end])
	// A pop must be its connection's first response in a batch. It may park, and its response may
	// be large or have to be undone, none of which works after other responses. The response of a
	// key-value call may be large too.
	if r == nil || (r.Route.Is(httpx.Claims) || r.Route.Operation == "kv") && c.HasAnswers() {
		return 0, eventloop.Hand
	}
	length := max(e.ctx.Request.Header.ContentLength(), 0)
	if end+length > len(in) {
		return 0, eventloop.More
	}
	if !e.giveBroker(r) {
		return 0, eventloop.Hand
	}
	e.ctx.Request.SetBodyRaw(in[end : end+length])
	end += length
	client, _ := c.State.(*loopClient)
	if client == nil {
		client = &loopClient{conn: c}
		c.State = client
	}
	if client.memory == nil {
		client.memory = e.server.Reads.NewShare()
	}
	r.LoopConn, r.Memory = c, client.memory
	c.SetDeferrable(r.Route.Is(httpx.Produces))
	func() {
		defer r.RecoverPanic()
		if r.AcceptHead(length, nil) {
			r.Route.Serve(r)
		}
	}()
	switch {
	case r.MustWait, e.refusedByMember(r):
		return 0, eventloop.Hand
	case client.poll != nil:
		client.poll.began = began
		return end, eventloop.Wait
	case client.parked != nil:
		client.parked.began = began
		return end, eventloop.Wait
	}
	return end, e.queueResponse(r, began, "")
}

// refusedByMember reports whether a member of a cluster has refused r. A refusal has changed nothing
// and may rest on outdated state, so a goroutine repeats the request and confirms its response (CL14).
func (e *FastPath) refusedByMember(r *httpx.Request) bool {
	status := e.ctx.Response.StatusCode()
	return status >= fasthttp.StatusBadRequest && status != fasthttp.StatusInternalServerError &&
		r.Code != string(engine.CodeOutcomeUnknown) && e.server.Member.Load() != nil
}

// read parses a request head. It returns nil if the fast path cannot serve the request.
func (e *FastPath) read(head []byte) *httpx.Request {
	e.ctx.Response.Reset()
	header := &e.ctx.Request.Header
	if length, ok := e.last.matches(head); ok && length <= e.maxBytes {
		if length != header.ContentLength() {
			header.SetContentLength(length)
		}
		e.request.Repeat()
		return &e.request
	}
	e.last.forget()
	e.ctx.Request.Reset()
	e.head.Reset(head)
	e.reader.Reset(&e.head)
	// Leftover input means that an empty line with a bare line feed ended the head early.
	if header.Read(e.reader) != nil || e.reader.Buffered()+e.head.Len() > 0 {
		return nil
	}
	expect, encoding := header.PeekCanonical([]byte("Expect")), header.PeekCanonical([]byte("Content-Encoding"))
	if !header.IsHTTP11() || header.IsHead() || header.ConnectionClose() || len(expect)+len(encoding) > 0 {
		return nil
	}
	if length := header.ContentLength(); length == transport.ChunkedLength || length > e.maxBytes {
		return nil
	}
	// Only the server of fasthttp checks the host in an absolute target, and rejects a user name.
	if !bytes.HasPrefix(header.RequestURI(), []byte("/")) || bytes.ContainsRune(header.Host(), '@') {
		return nil
	}
	// ctx.URI would parse the target itself and hide the error, to which fasthttp responds 400.
	e.ctx.Request.SetURI(&noURI)
	if e.ctx.URI().Parse(header.Host(), header.RequestURI()) != nil {
		return nil
	}
	r := &e.request
	*r = httpx.Request{Ctx: &e.ctx, Server: e.server, Query: httpx.Query{Args: e.ctx.QueryArgs()}}
	if r.FindRoute() != nil || r.Route == nil || !r.Route.Is(httpx.FastPath) {
		return nil
	}
	e.last.remember(head, header.ContentLength())
	return r
}

var noURI fasthttp.URI

// queueResponse serializes the response of r, to be sent at the end of the batch. path is set for a
// resumed long poll, whose Ctx no longer has it.
func (e *FastPath) queueResponse(r *httpx.Request, began int64, path string) eventloop.Next {
	next := eventloop.More
	if e.server.Closing.Load() {
		next = eventloop.Close
		e.ctx.Response.SetConnectionClose()
	}
	r.Finish()
	a := pendingResponse{
		Timing: r.Timing(began), client: clientOf(r), limit: commitTimeout(r),
		origin: r.Origin, leased: r.Leased, where: r.SentWhere,
	}
	if path != "" {
		a.Path = path
	}
	r.LoopConn.Append(func(dst []byte) []byte {
		out := appendResponse(dst, &e.ctx.Response)
		a.size = len(out) - len(dst)
		r.KeepResponse(len(out))
		return out
	})
	e.pending = append(e.pending, a)
	e.urgent = e.urgent || r.Route.Is(httpx.InMemory)
	a.client.served++
	return next
}

// appendResponse is resp.Write without the copy through a bufio.Writer.
func appendResponse(dst []byte, resp *fasthttp.Response) []byte {
	body := resp.Body()
	if status := resp.StatusCode(); status == fasthttp.StatusNoContent || status == fasthttp.StatusNotModified {
		body = nil
	}
	resp.Header.SetContentLength(len(body)) // it does nothing for those statuses
	head := resp.Header.Header()
	return append(append(slices.Grow(dst, len(head)+len(body)), head...), body...)
}

// commitTimeout returns how long the response of r may wait for the log, or 0 for a
// response that does not depend on it, like most errors. A failed precondition does, because it shows a version.
func commitTimeout(r *httpx.Request) time.Duration {
	switch status := r.Ctx.Response.StatusCode(); {
	case status >= fasthttp.StatusBadRequest && status != fasthttp.StatusPreconditionFailed, r.Route.Is(httpx.InMemory):
		return 0
	case r.Route.Is(httpx.Claims):
		return r.PopTimeout
	case r.Route.Operation == "push", r.IsForeign():
		return r.Server.PushTimeout
	}
	return r.Server.StatementTimeout
}

// Resume retries a parked long poll.
func (e *FastPath) Resume(c *eventloop.Conn) eventloop.Next {
	client := c.State.(*loopClient)
	if client.parked != nil {
		return e.continueParked(client, false)
	}
	q := client.poll
	if q == nil || !e.beginTurn() {
		return eventloop.Wait
	}
	res, done, err := e.batch.Next(q.Poll)
	if !done {
		return eventloop.Wait
	}
	return e.finishPoll(client, res, err)
}

func (e *FastPath) finishPoll(client *loopClient, res *consume.PopResult, err error) eventloop.Next {
	q := client.poll
	client.poll = nil
	e.last.forget()
	e.ctx.Request.Reset()
	e.ctx.Response.Reset()
	r := &q.request
	r.Ctx = &e.ctx
	q.respond(r, &q.req, res, err)
	return e.queueResponse(r, q.began, q.path)
}

// Gone ends the long poll of a client that has hung up. It gets an empty response, as on a
// goroutine, since it may have closed only its sending side.
func (e *FastPath) Gone(c *eventloop.Conn) {
	switch client := c.State.(*loopClient); { // Serve has set it
	case client.parked != nil:
		e.continueParked(client, true)
	case client.poll != nil:
		client.poll.Leave()
		e.finishPoll(client, client.poll.Empty(), nil)
	}
}

// Answered runs after a response is sent. If the write failed, it releases the claimed messages.
func (e *FastPath) Answered(c *eventloop.Conn, written bool) {
	client, _ := c.State.(*loopClient)
	if client == nil {
		return
	}
	client.memory.Release()
	if !written && client.undo != nil {
		client.undo()
	}
	client.undo = nil
}

// Leave hands a connection to fasthttp, with its unconsumed input and unsent output.
func (e *FastPath) Leave(c *eventloop.Conn, fd int, in, out []byte) {
	client, _ := c.State.(*loopClient)
	if client == nil { // the loop has served none of its requests
		client = &loopClient{}
	}
	own := e.listener.TakeBack(c, in, client.served)
	own.Undo, own.Bundled = client.undo, client.bundled
	own.Memory.Store(client.memory)
	s := e.server
	e.handed.Go(func() {
		if !own.Attach(fd) {
			own.UndoResponse()
			client.memory.Release()
			e.Closed()
			return
		}
		var err error
		if client.commit != nil {
			err = sendHeld(s, own, client, out)
		} else if len(out) > 0 {
			err = own.Send(out)
		}
		if err != nil || out != nil && s.Closing.Load() {
			_ = own.Close() //nolint:errcheck // the client has gone or the server is stopping
			return
		}
		_ = s.HTTP.ServeConn(own) //nolint:errcheck // it logs its own errors
	})
}

// Closed frees the connection's slot in the listener.
func (e *FastPath) Closed() { e.listener.Uncount() }
