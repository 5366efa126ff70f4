package mux

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
	"queend/internal/engine"
)

const (
	// maxCalls bounds the open calls of a connection, including those whose responses wait for a slow reader.
	maxCalls = 1024

	// readBytes is the most that is read at once, and so bounds a batch.
	readBytes = 64 << 10

	// maxAge is how long a connection takes calls. A proxy applies its rules, and chooses a member, only for a new one.
	maxAge = 5 * time.Minute

	// grace is how long a broker that is stopping still reads calls, which were sent before the client knew.
	grace = 500 * time.Millisecond
)

// conn is a multiplexed connection.
type conn struct {
	server *httpx.Server
	socket *transport.Conn
	header *fasthttp.RequestHeader // of every call
	out    writer
	calls  pool
	batch  batch          // only the reader uses it
	expiry int64          // by the server's clock; 0 once the client has been told
	served sync.WaitGroup // counts the goroutines that may write

	mu       sync.Mutex
	open     map[int]*call // by id, those on goroutines until the last frame of the response is buffered
	stopping bool
	active   time.Time // the last input or response
	renewed  time.Time // the read deadline
}

func newConn(s *httpx.Server, socket *transport.Conn, header *fasthttp.RequestHeader) *conn {
	c := &conn{server: s, socket: socket, header: header, open: map[int]*call{}}
	c.expiry = s.Now() + maxAge.Microseconds()
	c.out.init(socket, s.Reads.NewShare())
	c.batch.server, c.batch.out, c.batch.memory = s, &c.out, s.Reads.NewShare()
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
	in := bufio.NewReaderSize(c, readBytes)
	var err error
	for err == nil {
		err = c.readFrame(in)
	}
	c.batch.end()
	close(ended)
	if bad, ok := errors.AsType[mistake](err); ok {
		transport.LingerOn(c.socket)
		c.refuse(0, httpx.Invalid(bad.Error()))
	}
	if isGraceOver := errors.Is(err, os.ErrDeadlineExceeded) && c.server.Closing.Load(); !isGraceOver {
		c.hangUp()
	}
	c.calls.close()
	c.served.Wait()
	if c.stopping && time.Since(c.active) < 2*grace { // a late call would reset the connection under these responses
		transport.LingerOn(c.socket)
	}
	_ = c.socket.Close() //nolint:errcheck // every write has reported its error
}

// Read ends the batch and reads from the socket. It fails once that has been idle for too long.
func (c *conn) Read(b []byte) (int, error) {
	c.batch.end()
	for {
		if err := c.renewDeadline(); err != nil {
			return 0, err
		}
		n, err := c.socket.ReadUpgraded(b)
		if !errors.Is(err, os.ErrDeadlineExceeded) || !c.isWaiting() {
			return n, err
		}
	}
}

// isWaiting reports whether the client has a reason to be silent.
func (c *conn) isWaiting() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.open) > 0 && !c.stopping
}

func (c *conn) renewDeadline() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, idle := time.Now(), c.server.HTTP.IdleTimeout
	c.active = now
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

var errBusy = &engine.Refusal{Code: httpx.CodeNotMultiplexed, Text: "too many calls are open; send a plain request"}

// readFrame starts or cancels one call.
func (c *conn) readFrame(in *bufio.Reader) error {
	line, err := in.ReadSlice('\n')
	if len(line) > transport.ReadBufferBytes {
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

// begin reads the body of a call, and serves, starts or refuses it.
func (c *conn) begin(h *head, in *bufio.Reader) error {
	if c.isOpen(h.id) {
		return mistake{fmt.Errorf("call %d is still open", h.id)}
	}
	call := c.calls.get(c)
	err := call.read(h, in)
	if c.out.ended.Load() {
		err = net.ErrClosed
	}
	switch {
	case err != nil:
	case c.server.Now() >= c.expiry:
		c.refuseAsOld(h.id)
	case c.batch.try(call):
	case c.admit(call):
		call.start <- struct{}{}
		return nil
	case call.isHandled: // it is too late to refuse it
		call.serve()
		return nil
	default:
		c.batch.end()
		c.refuse(h.id, errBusy) // this waits for a slow reader, so that nothing more is read meanwhile
	}
	c.calls.put(call)
	return err
}

var (
	errOld     = &engine.Refusal{Code: engine.CodeRetry, Text: "the connection has reached its age; open another"}
	errTooLate = &engine.Refusal{Code: httpx.CodeNotMultiplexed, Text: "the connection is old; send a plain request"}
)

func (c *conn) refuseAsOld(id int) {
	c.batch.end()
	if c.expiry != 0 {
		c.expiry = 0
		c.refuse(0, errOld)
	}
	c.refuse(id, errTooLate)
}

func (c *conn) isOpen(id int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.open[id] != nil
}

// admit opens a call for its goroutine, unless too many are open.
func (c *conn) admit(call *call) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) == maxCalls || !c.server.Calls.Take() {
		return false
	}
	c.open[call.id] = call
	return true
}

// forget ends a call on its goroutine, and reports whether others are open.
func (c *conn) forget(id int) (others bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[id] != nil {
		c.server.Calls.Free()
		delete(c.open, id)
	}
	c.active = time.Now()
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
	if c.out.add(func(dst []byte) []byte { return appendLast(dst, id, &response.Header, response.Body()) }) {
		c.out.flush()
	}
}
