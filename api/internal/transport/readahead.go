package transport

import (
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
)

// readAhead reads the beginning of a request with one system call. fasthttp waits
// for one byte, so that a connection holds no buffer while nothing comes, and then
// asks for the rest. Here a buffer is taken when the socket has something, filled,
// and given back once fasthttp has asked for all of it.
type readAhead struct {
	socket syscall.RawConn
	try    func(fd uintptr) bool // the method of that name, made once
	buffer *[ReadBufferBytes]byte
	have   []byte // of buffer, not asked for yet
	err    error  // of the last try
}

var readBuffers = sync.Pool{New: func() any { return new([ReadBufferBytes]byte) }}

// take moves what was read ahead into b.
func (a *readAhead) take(b []byte) int {
	n := copy(b, a.have)
	if a.have = a.have[n:]; len(a.have) == 0 && a.buffer != nil {
		readBuffers.Put(a.buffer)
		a.buffer, a.have = nil, nil
	}
	return n
}

// unread puts bytes back in front of those that were read ahead.
func (a *readAhead) unread(b []byte) {
	if len(b) > 0 {
		a.have = slices.Concat(b, a.have)
	}
}

// fill waits until c has something and reads it, as far as a buffer goes. idle says
// that the wait may be long. Errors are those of c.Read; io.EOF when the client has
// closed its side.
func (a *readAhead) fill(c net.Conn, idle bool) (err error) {
	if a.socket == nil {
		tcp, is := c.(*net.TCPConn)
		if !is {
			return a.fillFrom(c, idle)
		}
		if a.socket, err = tcp.SyscallConn(); err != nil {
			return err
		}
		a.try = a.read
	}
	if err := a.socket.Read(a.try); err != nil {
		return err
	}
	return a.err
}

// fillFrom is fill for a connection that is no socket, as under TLS. There a read needs
// its buffer while it waits, so an idle connection waits for one byte.
func (a *readAhead) fillFrom(c net.Conn, idle bool) error {
	var into []byte
	if idle {
		into = make([]byte, 1)
	} else {
		a.buffer = readBuffers.Get().(*[ReadBufferBytes]byte) // the pool holds nothing else
		into = a.buffer[:]
	}
	n, err := io.ReadAtLeast(c, into, 1)
	a.have = into[:n]
	return err
}

// read reads from a socket that does not block. It returns false when nothing is
// there yet, and holds no buffer then.
func (a *readAhead) read(fd uintptr) bool {
	buffer := readBuffers.Get().(*[ReadBufferBytes]byte)
	n, err := syscall.Read(int(fd), buffer[:])
	for err == syscall.EINTR {
		n, err = syscall.Read(int(fd), buffer[:])
	}
	if a.err = err; n > 0 {
		a.buffer, a.have = buffer, buffer[:n]
		return true
	}
	readBuffers.Put(buffer)
	if n == 0 && err == nil {
		a.err = io.EOF
	}
	return err != syscall.EAGAIN
}
