package transport

import (
	"io"
	"net"
	"slices"
	"sync"
	"syscall"

	"queend/internal/platform"
)

// readAhead reads the start of a request with one system call. fasthttp first reads a single byte,
// so that an idle connection holds no buffer, and then the rest. readAhead takes a pooled buffer
// only when the socket is readable, and returns it once fasthttp has read it all.
type readAhead struct {
	socket syscall.RawConn
	try    func(fd uintptr) bool // the method value a.read, allocated once
	buffer *[ReadBufferBytes]byte
	have   []byte // the part of buffer that has not been taken
	err    error  // of the last try
}

var readBuffers = sync.Pool{New: func() any { return new([ReadBufferBytes]byte) }}

// take moves what was read ahead into b.
func (a *readAhead) take(b []byte) int {
	n := copy(b, a.have)
	a.have = a.have[n:]
	if len(a.have) == 0 && a.buffer != nil {
		readBuffers.Put(a.buffer)
		a.buffer, a.have = nil, nil
	}
	return n
}

// unread puts b back in front of the bytes that were read ahead.
func (a *readAhead) unread(b []byte) {
	if len(b) > 0 {
		a.have = slices.Concat(b, a.have)
	}
}

// fill waits until c is readable and reads up to one buffer. idle means that the wait may be long.
// It returns the errors of c.Read, including io.EOF.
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

// fillFrom is fill for a connection that is not a plain socket, such as TLS. There a blocked read
// holds its buffer, so an idle connection reads only one byte.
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

// read reads from a non-blocking socket. If there is no input yet, it returns false and holds no
// buffer.
func (a *readAhead) read(fd uintptr) bool {
	buffer := readBuffers.Get().(*[ReadBufferBytes]byte)
	n, err := platform.ReadSocket(int(fd), buffer[:])
	for err == syscall.EINTR {
		n, err = platform.ReadSocket(int(fd), buffer[:])
	}
	a.err = err
	if n > 0 {
		a.buffer, a.have = buffer, buffer[:n]
		return true
	}
	readBuffers.Put(buffer)
	if n == 0 && err == nil {
		a.err = io.EOF
	}
	return err != syscall.EAGAIN
}
