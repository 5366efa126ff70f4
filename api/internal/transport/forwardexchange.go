package transport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httputil"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"queend/internal/membudget"
)

// ErrAnswerLost is wrapped by the error of an exchange whose request the leader may have received.
// After any other error it has certainly not received all of it.
var ErrAnswerLost = errors.New("the leader's response was lost")

const (
	// wholeBytes is the size up to which a response is read before any of it is passed on. A longer
	// one is streamed, and if it breaks off, the client's connection is closed.
	wholeBytes = 1 << 20

	// joinedBytes is the size up to which a body is copied behind its head, to save a system call.
	joinedBytes = 64 << 10

	// replyMargin lets the leader report that the deadline has passed, before the forwarder gives up.
	replyMargin = 2 * time.Second
)

// Exchange is one attempt to have the leader answer a request.
type Exchange struct {
	Origin
	Ctx    *fasthttp.RequestCtx // has the request with its decoded body, and receives the response
	Memory *membudget.Share     // is charged for the response
	Method string
	ID     string    // of the request
	DialBy time.Time // when to give up connecting

	Tenancy bool // this member reads the header X-Queen-Tenant

	// These are set for a request of another product's API, whose token is not in its Authorization header.
	Authorization string // replaces that header
	Lines         string // more header lines, each after a CRLF

	// When one of these is closed, the leader sees a hang-up and ends a long poll. Its response is
	// still read, because it may already have claimed messages. Both may be nil.
	Gone, Stopping <-chan struct{}
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// Do sends the request and sets the response. code is that of an error response. After an error
// the response is unchanged, apart from its body.
func (p *LeaderPool) Do(x *Exchange) (code string, err error) {
	c, err := p.get(x.DialBy)
	if err != nil {
		return "", err
	}
	if len(x.Ctx.Request.Header.Peek("X-Queen-Tenant")) > 0 {
		err = c.agreeOnTenancy(x)
	}
	switch {
	case errors.Is(err, ErrTenancy):
		p.put(c)
		return "", err
	case err != nil:
		c.discard()
		return "", err
	}
	if err := c.send(x); err != nil {
		if !c.refusedEarly() || p.receive(c, x) != nil {
			c.discard()
			return "", err
		}
		return string(c.head.Peek(CodeHeader)), nil
	}
	interrupted, err := c.awaitHead(x)
	if err == nil {
		code = string(c.head.Peek(CodeHeader))
		if interrupted {
			c.head.SetConnectionClose()
		}
		err = p.receive(c, x)
	}
	if err != nil {
		c.discard()
		return "", fmt.Errorf("%w: %w", ErrAnswerLost, err)
	}
	return code, nil
}

func (c *conn) send(x *Exchange) error {
	if err := c.SetDeadline(time.Now().Add(x.TimeLeft + replyMargin)); err != nil {
		return err
	}
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	*buffer = x.appendHead((*buffer)[:0])
	body := x.Ctx.PostBody()
	if len(body) <= joinedBytes {
		*buffer, body = append(*buffer, body...), nil
	}
	_, err := c.Write(*buffer)
	if err == nil && len(body) > 0 {
		_, err = c.Write(body)
	}
	return err
}

// refusedEarly reads the head of a response with which the leader has refused a request before its
// end, as it does if its limit for bodies is lower.
func (c *conn) refusedEarly() bool {
	return c.SetReadDeadline(time.Now().Add(ForwardGrace/10)) == nil && c.head.Read(c.in) == nil &&
		c.head.StatusCode() == fasthttp.StatusRequestEntityTooLarge && c.head.ConnectionClose()
}

// awaitHead reads the head of the response. An interrupted connection cannot be used again.
func (c *conn) awaitHead(x *Exchange) (interrupted bool, err error) {
	if x.Gone == nil && x.Stopping == nil {
		return false, c.head.Read(c.in)
	}
	arrived, ended := make(chan struct{}), make(chan bool)
	go func(gone, stopping <-chan struct{}) {
		select {
		case <-arrived:
			ended <- false
			return
		case <-gone:
		case <-stopping:
		}
		HalfClose(c.Conn)
		_ = c.SetReadDeadline(time.Now().Add(ForwardGrace)) //nolint:errcheck // it fails only if the read fails too
		ended <- true
	}(x.Gone, x.Stopping)
	err = c.head.Read(c.in)
	close(arrived)
	return <-ended, err
}

// receive sets the response from the head that c has read. Unless it fails, it takes over c.
func (p *LeaderPool) receive(c *conn, x *Exchange) error {
	resp, length := &x.Ctx.Response, c.head.ContentLength()
	if status := c.head.StatusCode(); status == fasthttp.StatusNoContent || status == fasthttp.StatusNotModified {
		length = 0
	}
	streamed := length == ChunkedLength || length > wholeBytes
	if !streamed && length > 0 {
		streamed = !x.Memory.Try(int64(length))
	}
	switch {
	case streamed:
	case length < 0:
		return errors.New("it has no length")
	default:
		body := slices.Grow(resp.SwapBody(nil)[:0], length)[:length]
		if _, err := io.ReadFull(c.in, body); err != nil {
			return err
		}
		resp.SwapBody(body)
	}
	resp.SetStatusCode(c.head.StatusCode())
	for name, value := range c.head.All() {
		if passedBack(name) {
			resp.Header.AddBytesKV(name, value)
		}
	}
	if !streamed {
		p.put(c)
		return nil
	}
	c.unwatch()
	s := &stream{pool: p, from: c, client: x.Ctx.Conn(), body: c.in, left: length}
	if length == ChunkedLength {
		s.body = httputil.NewChunkedReader(c.in)
	}
	resp.SetBodyStream(s, length)
	return nil
}

// stream is the body of a long response. fasthttp reads and closes it after the handler has
// returned. If the client goes away, closing the connection ends the leader's work too.
type stream struct {
	pool   *LeaderPool
	from   *conn
	client net.Conn
	body   io.Reader
	left   int // bytes, or transport.ChunkedLength
}

// Read restarts the timeouts, so a response may take any time as long as it makes progress.
func (s *stream) Read(p []byte) (int, error) {
	if s.left == 0 {
		return 0, io.EOF
	}
	if s.left > 0 {
		p = p[:min(len(p), s.left)]
	}
	if err := s.from.SetReadDeadline(time.Now().Add(WriteTimeout)); err != nil {
		return 0, err
	}
	n, err := s.body.Read(p)
	switch {
	case s.left > 0:
		s.left -= n
	case err == io.EOF: // the last chunk, which an empty line follows
		if _, err = s.from.in.Discard(len("\r\n")); err == nil {
			s.left = 0
		}
	}
	if err == io.EOF && s.left != 0 {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return n, err
	}
	return n, s.client.SetWriteDeadline(time.Now().Add(WriteTimeout))
}

func (s *stream) Close() error {
	if s.left != 0 {
		s.from.close()
		return nil
	}
	s.pool.watch(s.from)
	s.pool.put(s.from)
	return nil
}
