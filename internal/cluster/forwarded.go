package cluster

import (
	"net"
	"sync"
)

// forwardedListener passes the connections on which other members forward requests to the HTTP server.
type forwardedListener struct {
	address net.Addr
	conns   chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func newForwardedListener(address net.Addr) *forwardedListener {
	return &forwardedListener{address: address, conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *forwardedListener) offer(conn net.Conn) {
	select {
	case l.conns <- conn:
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
