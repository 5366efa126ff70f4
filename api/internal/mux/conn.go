package mux

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
	"queend/internal/engine"
)

// grace is how long a broker that is stopping still reads calls, which were sent before the client knew.
const grace = 500 * time.Millisecond

// conn is a multiplexed connection.
type conn struct {
	server *httpx.Server
	socket *transport.Conn
	header *fasthttp.RequestHeader // of every call
	out    writer
	calls  pool
	served sync.WaitGroup // counts the goroutines that may write

	mu       sync.Mutex
	open     map[int]*call // by id, until the last frame of the response is due
	stopping bool
	renewed  time.Time // the read deadline
}

func newConn(s *httpx.Server, socket *transport.Conn, header *fasthttp.RequestHeader) *conn {
	c := &conn{server: s, socket: socket, header: header, open: map[int]*call{}}
	c.out.init(socket)
	return c
}

// mistake is a frame that breaks the protocol. Nothing after it can be trusted.
type mistake struct{ error }

// serve returns when the input has ended, and every call has its response.
func (c *conn) serve() {
	ended := make(chan struct{})
	c.served.Go(func() {
		select {
		case <-c.server.Stopping():
			c.beginStop()
		case <-ended:
		}
	})
	in := bufio.NewReaderSize(c, transport.ReadBufferBytes)
	var err error
	for err == nil {
		err = c.readFrame(in)
	}
	close(ended)
	if bad, ok := errors.AsType[mistake](err); ok {
		transport.LingerOn(c.socket)
		c.refuse(0, httpx.Invalid(bad.Error()))
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		c.hangUp()
	}
	c.calls.close()
	c.served.Wait()
}

// Read reads from the socket, and fails once that has been idle for too long.
func (c *conn) Read(b []byte) (int, error) {
	if err := c.renewDeadline(); err != nil {
		return 0, err
	}
	return c.socket.ReadUpgraded(b)
}

func (c *conn) renewDeadline() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, idle := time.Now(), c.server.HTTP.IdleTimeout
	if c.stopping || now.Sub(c.renewed) < idle/64 {
		return nil
	}
	c.renewed = now
	return c.socket.SetReadDeadline(now.Add(idle))
}

var errStopping = &engine.Refusal{Code: engine.CodeRetry, Text: "the broker is stopping"}

// beginStop tells the client to send no more calls.
func (c *conn) beginStop() {
	c.mu.Lock()
	c.stopping = true
	_ = c.socket.SetReadDeadline(time.Now().Add(grace)) //nolint:errcheck // it fails only if the read fails too
	c.mu.Unlock()
	c.refuse(0, errStopping)
}

var errBusy = &engine.Refusal{Code: engine.CodeOverloaded, Text: "too many calls are open at once"}

// readFrame starts or cancels one call.
func (c *conn) readFrame(in *bufio.Reader) error {
	line, err := in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return mistake{errLine}
	} else if err != nil {
		return err
	}
	h, err := parseHead(line[:len(line)-1])
	if err != nil {
		return mistake{err}
	}
	if h.method == nil {
		c.cancel(h.id)
		return nil
	}
	return c.begin(&h, in)
}

// begin reads the body of a call, and starts or refuses it.
func (c *conn) begin(h *head, in *bufio.Reader) error {
	call := c.calls.get(c)
	if call != nil && !c.server.Calls.Take() {
		c.calls.put(call)
		call = nil
	}
	if call == nil {
		c.refuse(h.id, errBusy) // this waits for a slow reader, so that nothing more is read meanwhile
		_, err := in.Discard(h.length)
		return err
	}
	err := call.read(h, in)
	if err == nil {
		err = c.register(call)
	}
	if err != nil {
		c.server.Calls.Free()
		c.calls.put(call)
		return err
	}
	call.start <- struct{}{}
	return nil
}

// register lets a call be cancelled.
func (c *conn) register(call *call) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[call.id] != nil {
		return mistake{fmt.Errorf("call %d is still open", call.id)}
	}
	c.open[call.id] = call
	return nil
}

// forget frees the id of a call, and reports whether others are open.
func (c *conn) forget(id int) (others bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, id)
	return len(c.open) > 0
}

// cancel ends the wait of a call. That may have been answered meanwhile.
func (c *conn) cancel(id int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if call := c.open[id]; call != nil {
		call.HangUp()
	}
}

// hangUp cancels all calls.
func (c *conn) hangUp() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, call := range c.open {
		call.HangUp()
	}
}

// refuse responds with an error to a call that has not been opened, or with the id 0 about the connection.
func (c *conn) refuse(id int, err error) {
	r := httpx.Request{Ctx: &fasthttp.RequestCtx{}, Server: c.server, Call: &httpx.Call{}}
	r.Refuse(err, "mux")
	if id != 0 {
		r.Finish()
	}
	response := &r.Ctx.Response
	if c.out.add(func(dst []byte) []byte { return appendLast(dst, id, &response.Header, response.Body()) }, nil) {
		c.out.flush()
	}
}
