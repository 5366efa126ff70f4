package transport

import (
	"crypto/tls"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"queend/internal/membudget"
)

// Conn is an accepted connection while fasthttp serves it on a goroutine. It counts against the
// listener's limit until it is closed.
type Conn struct {
	net.Conn
	listener *Listener
	session  *session // nil unless the listener has added TLS
	linger   atomic.Bool

	// Memory is charged for the current request until its response is written. It is nil before the first.
	Memory atomic.Pointer[membudget.Share]

	mu     sync.Mutex // a shutdown closes idle connections from another goroutine
	closed bool       // by Close, or by the move to an event loop

	// Only the connection's goroutine uses the fields below.
	Undo     func() // runs if the current response cannot be written
	ahead    readAhead
	head     headScanner
	streak   int           // consecutive requests fit for an event loop; it moves there when above 0
	loopWait time.Duration // how long the event loop has waited for the rest of a body

	// Bundled is when the next request was put into a bundle that has not carried it out, or zero.
	Bundled time.Time
}

// NetConn returns the wrapped connection, as tls.Conn does.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Forwarded reports whether another member of the cluster has opened the connection.
func (c *Conn) Forwarded() bool { return c.listener.Forwarded }

// OverTLS reports whether the listener, or one that it wraps, has added TLS.
func (c *Conn) OverTLS() bool {
	_, wrapped := c.Conn.(*tls.Conn)
	return wrapped || c.session != nil
}

// Underlying unwraps c to the listener's connection, or returns nil if there is none.
func Underlying(c net.Conn) *Conn {
	for c != nil {
		if own, ok := c.(*Conn); ok {
			return own
		}
		inner, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			return nil
		}
		c = inner.NetConn()
	}
	return nil
}

// Write writes to the connection, and runs Undo if that fails.
func (c *Conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		c.UndoResponse()
	}
	return n, err
}

// UndoResponse runs Undo, at most once.
func (c *Conn) UndoResponse() {
	if undo := c.Undo; undo != nil {
		c.Undo = nil
		undo()
	}
}

// Send writes bytes that do not come from fasthttp, within WriteTimeout.
func (c *Conn) Send(responses []byte) error {
	if err := c.SetWriteDeadline(time.Now().Add(WriteTimeout)); err != nil {
		return err
	}
	_, err := c.Write(responses)
	return err
}

// lingerTime and lingerBytes bound how much of a rejected request Close discards.
const (
	lingerTime  = 2 * time.Second
	lingerBytes = 256 << 20
)

// LingerOn makes Close discard input for a while first. Closing a socket with unread input resets
// the connection, and the client could lose the response to its rejected request.
func LingerOn(c net.Conn) {
	if c, ok := c.(*Conn); ok {
		c.linger.Store(true)
	}
}

// Close closes the connection and frees its slot in the listener.
func (c *Conn) Close() error {
	c.Memory.Load().Release()
	c.mu.Lock()
	closed := c.closed
	c.closed = true
	c.mu.Unlock()
	if closed {
		return net.ErrClosed
	}
	defer c.listener.slots.Free()
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && c.linger.Load() && half.CloseWrite() == nil {
		_ = c.SetReadDeadline(time.Now().Add(lingerTime)) //nolint:errcheck // it fails only if the read fails too
		_, _ = io.CopyN(io.Discard, c.Conn, lingerBytes)  //nolint:errcheck // the input is discarded anyway
	}
	return c.Conn.Close()
}
