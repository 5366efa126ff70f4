package transport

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
	// ReadBufferBytes bounds the request line and headers together; more is a 431. A parked
	// request does not hold the buffer.
	ReadBufferBytes = 16 << 10

	// WriteTimeout bounds the writing of one response or chunk. It excludes the handler.
	WriteTimeout = 60 * time.Second
)

// maxReserved is how many file descriptors are kept for files at most.
const maxReserved = 1000

// ConnectionLimit is how many connections the process may have open: what the
// system allows in file descriptors, less those kept for files.
func ConnectionLimit() (int, error) {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return 0, fmt.Errorf("reading the limit of open files: %w", err)
	}
	allowed := int(min(files.Cur, 1<<20))
	return allowed - min(maxReserved, allowed/2), nil
}

// Listener accepts connections until it is closed. It waits when the system is
// out of descriptors or memory, which passes, rather than give up, and answers
// 503 itself above the limit of connections.
type Listener struct {
	net.Listener
	limit   int64
	open    atomic.Int64
	refused func()            // told of every connection above the limit
	Loops   []*eventloop.Loop // none: every connection stays with its goroutine
	next    atomic.Uint32     // of loops
	closed  chan struct{}
	once    sync.Once
}

func NewListener(ln net.Listener, limit int, refused func()) *Listener {
	return &Listener{Listener: ln, limit: int64(limit), refused: refused, closed: make(chan struct{})}
}

const (
	firstBackoff = 5 * time.Millisecond
	maxBackoff   = time.Second
)

// Accept returns the next connection within the limit.
func (l *Listener) Accept() (net.Conn, error) {
	pause := firstBackoff
	for {
		c, err := l.Listener.Accept()
		switch {
		case err == nil && l.open.Add(1) > l.limit:
			l.open.Add(-1)
			l.refused()
			rejectConnection(c)
		case err == nil:
			return &Conn{Conn: c, listener: l}, nil
		case !isShortage(err):
			return nil, err
		default:
			if !l.wait(pause) {
				return nil, net.ErrClosed
			}
			pause = min(2*pause, maxBackoff)
		}
	}
}

// isShortage reports whether accepting may work again later.
func isShortage(err error) bool {
	for _, shortage := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM} {
		if errors.Is(err, shortage) {
			return true
		}
	}
	return false
}

// wait returns false when the listener was closed meanwhile.
func (l *Listener) wait(pause time.Duration) bool {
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
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

const overloaded = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\nConnection: close\r\n" +
	"Retry-After: 1\r\nContent-Length: 47\r\n\r\n" + `{"error":"too many connections","code":"retry"}`

// rejectConnection answers 503 and closes. It must not hold up Accept: a fresh TCP
// connection has room for the answer, but TLS would wait for the client first.
func rejectConnection(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetWriteDeadline(time.Now().Add(firstBackoff))
		_, _ = io.WriteString(tcp, overloaded)
	}
	_ = c.Close()
}
