package api

import (
	"io"
	"net"
	"sync/atomic"
	"time"
)

// conn is an accepted connection. It is counted until it is closed.
type conn struct {
	net.Conn
	listener *listener
	closed   atomic.Bool
	linger   atomic.Bool

	// What follows is used by the connection's goroutine only.
	undo     func() // see unwritten
	ahead    readAhead
	head     headScanner
	streak   int           // requests in a row that express could have answered
	loopWait time.Duration // how long the event loop has waited for the rest of a body
}

// NetConn returns the connection below, as tls.Conn does.
func (c *conn) NetConn() net.Conn { return c.Conn }

// underlying finds the listener's connection under TLS and the like.
func underlying(c net.Conn) *conn {
	for c != nil {
		if own, ok := c.(*conn); ok {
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
func (c *conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		c.undoResponse()
	}
	return n, err
}

// undoResponse takes back what an answer gave out that does not get through.
func (c *conn) undoResponse() {
	if undo := c.undo; undo != nil {
		c.undo = nil
		undo()
	}
}

// send writes answers that the loop has made.
func (c *conn) send(responses []byte) error {
	if err := c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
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

// lingerOn makes Close read on for a while. A request that was refused before
// it was read to its end leaves bytes behind, and closing over unread bytes
// resets the connection, by which the client may lose the answer.
func lingerOn(c net.Conn) {
	if c, ok := c.(*conn); ok {
		c.linger.Store(true)
	}
}

// Close closes the connection.
func (c *conn) Close() error {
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
