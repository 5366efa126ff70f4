package cluster

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// forwardedListener passes the connections on which other members forward requests to the HTTP server.
type forwardedListener struct {
	address net.Addr
	conns   chan net.Conn
	closed  chan struct{}
	once    sync.Once
	heard   sync.Map // of *atomic.Pointer[time.Time] by member id: its last report or connection
}

func newForwardedListener(address net.Addr) *forwardedListener {
	return &forwardedListener{address: address, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// hear notes a sign of life of a member.
func (l *forwardedListener) hear(member uint64) *atomic.Pointer[time.Time] {
	entry, _ := l.heard.LoadOrStore(member, new(atomic.Pointer[time.Time]))
	heard := entry.(*atomic.Pointer[time.Time])
	heard.Store(new(time.Now()))
	return heard
}

func (l *forwardedListener) offer(from uint64, conn net.Conn) {
	select {
	case l.conns <- &ForwardedConn{conn.(*tls.Conn), l.hear(from)}:
	case <-l.closed:
		closeConn(conn)
	}
}

func (l *forwardedListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *forwardedListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *forwardedListener) Addr() net.Addr { return l.address }

// ForwardedConn is a connection on which another member forwards requests.
type ForwardedConn struct {
	*tls.Conn // not a net.Conn, which would hide CloseWrite and the socket from the server
	heard     *atomic.Pointer[time.Time]
}

// Silent reports whether the member has sent no report for SilenceLimit. A member that is frozen or cut
// off leaves its connections open. It takes no lock, so a pop may call it under the state lock.
func (c *ForwardedConn) Silent() bool { return time.Since(*c.heard.Load()) >= SilenceLimit }
