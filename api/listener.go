package api

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"queend/api/eventloop"
)

const (
	// readBufferBytes bounds the request line and headers together; more is a 431. A parked
	// request does not hold the buffer.
	readBufferBytes = 16 << 10

	// writeTimeout bounds the writing of one response or chunk. It excludes the handler.
	writeTimeout = 60 * time.Second
)

// maxReserved is how many file descriptors are kept for files at most.
const maxReserved = 1000

// connectionLimit is how many connections the process may have open: what the
// system allows in file descriptors, less those kept for files.
func connectionLimit() (int, error) {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return 0, fmt.Errorf("reading the limit of open files: %w", err)
	}
	allowed := int(min(files.Cur, 1<<20))
	return allowed - min(maxReserved, allowed/2), nil
}

// listener accepts connections until it is closed. It waits when the system is
// out of descriptors or memory, which passes, rather than give up, and answers
// 503 itself above the limit of connections.
type listener struct {
	net.Listener
	limit   int64
	open    atomic.Int64
	refused func()            // told of every connection above the limit
	loops   []*eventloop.Loop // none: every connection stays with its goroutine
	next    atomic.Uint32     // of loops
	closed  chan struct{}
	once    sync.Once
}

func newListener(ln net.Listener, limit int, refused func()) *listener {
	return &listener{Listener: ln, limit: int64(limit), refused: refused, closed: make(chan struct{})}
}

const (
	firstPause   = 5 * time.Millisecond
	longestPause = time.Second
)

// Accept returns the next connection within the limit.
func (l *listener) Accept() (net.Conn, error) {
	pause := firstPause
	for {
		c, err := l.Listener.Accept()
		switch {
		case err == nil && l.open.Add(1) > l.limit:
			l.open.Add(-1)
			l.refused()
			refuse(c)
		case err == nil:
			return &conn{Conn: c, of: l}, nil
		case !passes(err):
			return nil, err
		default:
			if !l.wait(pause) {
				return nil, net.ErrClosed
			}
			pause = min(2*pause, longestPause)
		}
	}
}

// passes reports whether accepting may work again later.
func passes(err error) bool {
	for _, shortage := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM} {
		if errors.Is(err, shortage) {
			return true
		}
	}
	return false
}

// wait returns false when the listener was closed meanwhile.
func (l *listener) wait(pause time.Duration) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-l.closed:
		return false
	}
}

// Close ends Accept.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

const overloaded = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\nConnection: close\r\n" +
	"Retry-After: 1\r\nContent-Length: 47\r\n\r\n" + `{"error":"too many connections","code":"retry"}`

// refuse answers 503 and closes. It must not hold up Accept: a fresh TCP
// connection has room for the answer, but TLS would wait for the client first.
func refuse(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetWriteDeadline(time.Now().Add(firstPause))
		_, _ = io.WriteString(tcp, overloaded)
	}
	_ = c.Close()
}

// conn is an accepted connection. It is counted until it is closed.
type conn struct {
	net.Conn
	of     *listener
	closed atomic.Bool
	linger atomic.Bool

	// What follows is used by the connection's goroutine only.
	undo   func() // see unwritten
	ahead  readAhead
	head   headScanner
	calm   int           // requests in a row that express could have answered
	paused time.Duration // how long the event loop has waited for the rest of a body
}

// NetConn returns the connection below, as tls.Conn does.
func (c *conn) NetConn() net.Conn { return c.Conn }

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
	defer c.of.open.Add(-1)
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && c.linger.Load() && half.CloseWrite() == nil {
		_ = c.SetReadDeadline(time.Now().Add(lingerTime))
		_, _ = io.CopyN(io.Discard, c.Conn, lingerBytes)
	}
	return c.Conn.Close()
}

// express gives the socket of c to an event loop; c is to be closed then.
func (l *listener) express(c *conn) bool {
	tcp, ok := c.Conn.(*net.TCPConn)
	if !ok || len(l.loops) == 0 {
		return false
	}
	loop := l.loops[int(l.next.Add(1))%len(l.loops)]
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	taken := false
	_ = raw.Control(func(fd uintptr) { // it fails for a closed connection only
		own, _, errno := syscall.Syscall(syscall.SYS_FCNTL, fd, syscall.F_DUPFD_CLOEXEC, 0)
		if errno != 0 {
			return
		}
		l.open.Add(1)
		if taken = loop.Add(int(own)); !taken {
			l.open.Add(-1)
			_ = syscall.Close(int(own))
		}
	})
	return taken
}

const (
	// expressBytes bounds the requests that an event loop serves. A larger one would hold up
	// the loop's other connections, and its cost is decoding, which goroutines do in parallel.
	expressBytes = 32 << 10

	// calmRequests is how many eligible requests in a row a connection must make after an event
	// loop has handed it back, so that mixed traffic does not move it back and forth.
	calmRequests = 16
)

// countRequest records whether an event loop could have served the connection's last request.
func (c *conn) countRequest(eligible bool) {
	if eligible {
		c.calm++
	} else {
		c.calm = min(c.calm, 0)
	}
}

// takeBack returns the connection for a socket that leaves an event loop, with the input that
// the loop has not consumed and the time it has waited for more. Call Attach next.
func (l *listener) takeBack(in []byte, waited time.Duration) *conn {
	c := &conn{of: l, calm: -calmRequests, paused: waited}
	if c.ahead.have = in; len(in) == 0 {
		c.calm = 1 // it left only to finish a write, and returns before its next request
	}
	return c
}

// uncount frees the slot of a connection that was closed without Conn.Close.
func (l *listener) uncount() { l.open.Add(-1) }
