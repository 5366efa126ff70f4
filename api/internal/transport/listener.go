// Package transport manages the connections below fasthttp: it limits their number, reads request
// bodies within memory budgets, detects clients that hang up, and moves sockets between goroutines
// and event loops. It knows neither routes nor the broker.
package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"queend/api/eventloop"
	"queend/internal/platform"
)

const (
	// ReadBufferBytes bounds the request line and headers together; more is a 431. A parked
	// request does not hold the buffer.
	ReadBufferBytes = 16 << 10

	// WriteTimeout bounds the writing of one response or chunk. It excludes the handler.
	WriteTimeout = 60 * time.Second
)

// maxReserved is the most file descriptors that are reserved for files.
const maxReserved = 1000

// connectionBytes is the share of the memory limit for each connection. Its buffers and its first 64 KiB of a body or a
// response count against no budget.
const connectionBytes = 128 << 10

// ConnectionLimit returns how many connections the process may have open: its limit of file descriptors, less those
// reserved for files, and no more than fit into its memory limit, which may be 0.
func ConnectionLimit(memoryBytes int64) (int, error) {
	files, err := platform.OpenFileLimit()
	if err != nil {
		return 0, fmt.Errorf("reading the limit of open files: %w", err)
	}
	allowed := int(min(files, 1<<20))
	allowed -= min(maxReserved, allowed/2)
	return int(WithinMemory(int64(allowed), memoryBytes)), nil
}

// WithinMemory lowers a limit of connections or calls to as many as fit into a memory limit, which may be 0.
func WithinMemory(limit, memoryBytes int64) int64 {
	if memoryBytes == 0 {
		return limit
	}
	return min(limit, memoryBytes/connectionBytes)
}

// Listener accepts connections up to a limit, and responds 503 itself to those above it. It treats
// a shortage of descriptors or memory as temporary and retries with backoff. The count includes the
// sockets that event loops hold.
type Listener struct {
	net.Listener
	slots   *Slots
	refused func()            // called for each connection above the limit
	Loops   []*eventloop.Loop // if empty, every connection stays on its goroutine
	next    atomic.Uint32     // round-robin index into Loops
	closed  chan struct{}
	once    sync.Once

	TLS *tls.Config // nil for plain HTTP

	// Forwarded is set if the connections come from other members of the cluster, which have been
	// authenticated.
	Forwarded bool
}

// NewListener returns a listener whose connections each take one of slots.
func NewListener(ln net.Listener, slots *Slots, refused func()) *Listener {
	return &Listener{Listener: ln, slots: slots, refused: refused, closed: make(chan struct{})}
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
		case err == nil && !l.slots.Take():
			l.refused()
			l.reject(c)
		case err == nil && l.TLS != nil:
			s := newSession(l.TLS)
			return &Conn{Conn: s.attach(c), listener: l, session: s}, nil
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

// isShortage reports whether err is a temporary lack of descriptors or memory.
func isShortage(err error) bool {
	shortages := []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM}
	return slices.ContainsFunc(shortages, func(shortage syscall.Errno) bool { return errors.Is(err, shortage) })
}

// wait sleeps for pause, and returns false if the listener is closed meanwhile.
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

// Close closes the listener and interrupts Accept.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

const overloaded = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\nConnection: close\r\n" +
	CodeHeader + ": retry\r\nRetry-After: 1\r\nContent-Length: 47\r\n\r\n" +
	`{"error":"too many connections","code":"retry"}`

// reject responds 503 and closes c. It must not block Accept: the send buffer of a new
// TCP connection has space, but TLS would need a handshake, so it gets no response.
func (l *Listener) reject(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok && l.TLS == nil {
		_ = tcp.SetWriteDeadline(time.Now().Add(time.Second)) //nolint:errcheck // the response is best effort
		_, _ = io.WriteString(tcp, overloaded)                //nolint:errcheck // likewise
	}
	_ = c.Close() //nolint:errcheck // likewise
}
