package eventloop

import (
	"errors"

	"queend/internal/platform"
)

// Stream is a layer between a socket and the Handler, such as TLS. The loop calls it in place of the
// system calls on the socket fd, and it must never block.
// The calls come one at a time, but not always on one goroutine.
type Stream interface {
	// Receive is read(2): it returns syscall.EAGAIN if there is no input yet, and 0 at its end. It may
	// also return ErrPending, with or without input.
	Receive(fd int, b []byte) (int, error)
	// Send is write(2). It returns ErrPending if it has accepted bytes that the socket has not.
	Send(fd int, b []byte) (int, error)
	// End is called before the loop closes the socket.
	End(fd int)
}

// ErrPending means that a Stream holds input, output or an error which no event of its socket will
// announce. The loop passes such a connection to Handler.Leave.
var ErrPending = errors.New("eventloop: the stream has pending work")

// Stream returns the stream with which c was added, or nil.
func (c *Conn) Stream() Stream { return c.stream }

func (c *Conn) receive(b []byte) (int, error) {
	if c.stream != nil {
		return c.stream.Receive(c.fd, b)
	}
	return platform.ReadSocket(c.fd, b)
}

func (c *Conn) send(b []byte) (int, error) {
	if c.stream != nil {
		return c.stream.Send(c.fd, b)
	}
	return platform.WriteSocket(c.fd, b)
}
