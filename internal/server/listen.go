package server

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"queend/internal/config"
)

// Listen listens on a host and a TCP port. For localhost it listens on both loopback addresses, because clients
// resolve that name to either, and not all of them try the other.
func Listen(host string, port int) (net.Listener, error) {
	if !strings.EqualFold(host, config.Loopback) {
		return net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	}
	v4, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port})
	if err != nil {
		return nil, err
	}
	v6, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv6loopback, Port: v4.Addr().(*net.TCPAddr).Port})
	switch {
	case errors.Is(err, syscall.EADDRINUSE): // the other program would get some of the clients
		return nil, errors.Join(err, v4.Close())
	case err != nil: // the machine has no IPv6
		return v4, nil
	}
	both := &listenerPair{Listener: v4, second: v6, accepted: make(chan acceptResult), closed: make(chan struct{})}
	go both.acceptFrom(v4)
	go both.acceptFrom(v6)
	return both, nil
}

// listenerPair accepts the connections of two listeners, and has the address of the first.
type listenerPair struct {
	net.Listener
	second   net.Listener
	accepted chan acceptResult // unbuffered, so that a caller who backs off after an error also slows the retries
	closed   chan struct{}
	once     sync.Once
}

type acceptResult struct {
	conn net.Conn
	err  error
}

func (p *listenerPair) acceptFrom(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		select {
		case p.accepted <- acceptResult{conn, err}:
		case <-p.closed:
			if err == nil {
				_ = conn.Close() //nolint:errcheck // nothing was written
			}
			return
		}
	}
}

// Accept returns the next connection, or error, of either listener.
func (p *listenerPair) Accept() (net.Conn, error) {
	select {
	case result := <-p.accepted:
		return result.conn, result.err
	case <-p.closed:
		return p.Listener.Accept() // for the usual error of a closed listener, which servers recognize
	}
}

// Close closes both listeners.
func (p *listenerPair) Close() error {
	defer p.once.Do(func() { close(p.closed) })
	return errors.Join(p.Listener.Close(), p.second.Close())
}
