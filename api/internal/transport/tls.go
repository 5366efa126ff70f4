package transport

import (
	"crypto/tls"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"queend/api/eventloop"
	"queend/internal/platform"
)

// session is the TLS state of a connection, which stays the same while the socket moves between
// goroutines and event loops. The handshake always runs on a goroutine, because crypto/tls cannot
// resume one. On a loop, the session is the connection's eventloop.Stream.
type session struct {
	tls  *tls.Conn
	wire wire
}

func newSession(config *tls.Config) *session {
	s := &session{}
	s.tls = tls.Server(&s.wire, config)
	return s
}

// attach lets the session block on socket, and returns the connection for a goroutine.
func (s *session) attach(socket net.Conn) net.Conn {
	s.wire.Conn, s.wire.onLoop = socket, false
	return &secureConn{socket, s.tls}
}

// Receive decrypts all complete records, because the socket no longer announces those that
// crypto/tls has read ahead.
func (s *session) Receive(fd int, b []byte) (n int, err error) {
	s.wire.useOnLoop(fd, len(b))
	for n < len(b) && err == nil {
		var more int
		more, err = s.tls.Read(b[n:])
		n += more
	}
	switch {
	case n == 0 && err != nil && err != syscall.EAGAIN:
		return 0, nil // after an alert or a damaged record, nothing more can be read
	case err != syscall.EAGAIN, len(s.wire.unsent) > 0: // reading may write the reply to a key update
		return n, eventloop.ErrPending
	case n == 0:
		return 0, err
	}
	return n, nil
}

// sealBytes is how much Send encrypts at a time, which bounds wire.unsent.
const sealBytes = 64 << 10

// Send encrypts and writes b until the socket is full.
func (s *session) Send(fd int, b []byte) (n int, err error) {
	s.wire.useOnLoop(fd, 0)
	for part := range slices.Chunk(b, sealBytes) {
		if _, err := s.tls.Write(part); err != nil {
			return n, err
		}
		n += len(part)
		if len(s.wire.unsent) > 0 {
			return n, eventloop.ErrPending
		}
	}
	return n, nil
}

// End sends close_notify if the socket has room for it.
func (s *session) End(fd int) {
	s.wire.useOnLoop(fd, 0)
	_ = s.tls.CloseWrite() //nolint:errcheck // the client may have gone, and no response depends on it
}

// secureConn is a session during one stay on a goroutine. Deadlines and addresses are those of the
// socket, so fasthttp may still use them after the session has moved on.
type secureConn struct {
	net.Conn
	tls *tls.Conn
}

func (c *secureConn) Read(b []byte) (int, error)  { return c.tls.Read(b) }
func (c *secureConn) Write(b []byte) (int, error) { return c.tls.Write(b) }
func (c *secureConn) CloseWrite() error           { return c.tls.CloseWrite() }
func (c *secureConn) Close() error                { return c.tls.Close() }
func (c *secureConn) NetConn() net.Conn           { return c.Conn }

// wire is the socket as crypto/tls sees it. On a loop it never blocks. A read then fails with EAGAIN,
// a temporary error after which crypto/tls keeps a partial record and can continue. A failed write
// would be final, so the wire keeps what does not fit, and the connection leaves the loop to send it.
type wire struct {
	net.Conn      // closed while a loop has the socket
	begun    bool // the first byte has been read

	onLoop bool
	fd     int
	quota  int    // bytes that may still be read for this event of the socket
	unsent []byte // encrypted
}

func (w *wire) useOnLoop(fd, quota int) { w.onLoop, w.fd, w.quota = true, fd, quota }

func (w *wire) Read(b []byte) (int, error) {
	if w.onLoop {
		return w.readNow(b)
	}
	n, err := w.Conn.Read(b)
	if n > 0 && !w.begun {
		w.begun = true
		if err := refusePlainHTTP(w.Conn, b[0]); err != nil {
			return 0, err
		}
	}
	return n, err
}

func (w *wire) readNow(b []byte) (int, error) {
	if w.quota <= 0 {
		return 0, syscall.EAGAIN
	}
	n, err := platform.ReadSocket(w.fd, b)
	switch {
	case err == syscall.EINTR:
		return 0, syscall.EAGAIN
	case err != nil:
		return 0, err
	case n == 0:
		return 0, io.EOF
	case n < len(b):
		w.quota = 0 // the socket is empty, and asking again would cost a system call for each request
	default:
		w.quota -= n
	}
	return n, nil
}

func (w *wire) Write(b []byte) (int, error) {
	if !w.onLoop {
		return w.Conn.Write(b)
	}
	rest := b
	if len(w.unsent) == 0 {
		n, err := platform.WriteSocket(w.fd, b)
		if err != nil && err != syscall.EAGAIN && err != syscall.EINTR {
			return 0, err
		}
		rest = b[max(n, 0):]
	}
	w.unsent = append(w.unsent, rest...)
	return len(b), nil
}

// flush sends what the loop could not, within WriteTimeout. It must precede every other write.
func (w *wire) flush() error {
	if len(w.unsent) == 0 {
		return nil
	}
	if err := w.SetWriteDeadline(time.Now().Add(WriteTimeout)); err != nil {
		return err
	}
	_, err := w.Conn.Write(w.unsent)
	w.unsent = nil
	return err
}
