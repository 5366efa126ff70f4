package transport

import (
	"io"
	"net"
	"sync/atomic"
	"time"
)

// Conn is an accepted connection. It is counted until it is closed.
type Conn struct {
	net.Conn
	listener *Listener
	closed   atomic.Bool
	linger   atomic.Bool

	// What follows is used by the connection's goroutine only.
	Undo     func() // see unwritten
	ahead    readAhead
	head     headScanner
	streak   int           // requests in a row that express could have answered
	loopWait time.Duration // how long the event loop has waited for the rest of a body
}

// NetConn returns the connection below, as tls.Conn does.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Underlying finds the listener's connection under TLS and the like.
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

// Write notices that an answer did not get through.
func (c *Conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		c.UndoResponse()
	}
	return n, err
}

// UndoResponse takes back what an answer gave out that does not get through.
func (c *Conn) UndoResponse() {
	if undo := c.Undo; undo != nil {
		c.Undo = nil
		undo()
	}
}

// Send writes answers that the loop has made.
func (c *Conn) Send(responses []byte) error {
	if err := c.SetWriteDeadline(time.Now().Add(WriteTimeout)); err != nil {
		return err
	}
	_, err := c.Write(responses)
	return err
}

// lingerTime and lingerBytes bound what a refused request may go on sending.
const (
	lingerTime  = 2 * time.Second
	lingerBytes = 256 << 20
)

// LingerOn makes Close read on for a while. A request that was refused before
// it was read to its end leaves bytes behind, and closing over unread bytes
// resets the connection, by which the client may lose the answer.
func LingerOn(c net.Conn) {
	if c, ok := c.(*Conn); ok {
		c.linger.Store(true)
	}
}

// Close closes the connection.
func (c *Conn) Close() error {
	if !c.closed.CompareAndSwap(false, true) {
		return net.ErrClosed
	}
	defer c.listener.open.Add(-1)
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && c.linger.Load() && half.CloseWrite() == nil {
		_ = c.SetReadDeadline(time.Now().Add(lingerTime))
		_, _ = io.CopyN(io.Discard, c.Conn, lingerBytes)
	}
	return c.Conn.Close()
}
