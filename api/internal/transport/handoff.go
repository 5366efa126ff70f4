package transport

import (
	"net"
	"os"
	"time"

	"queend/api/eventloop"
	"queend/internal/platform"
)

const (
	// FastPathBytes bounds the requests that an event loop serves. A larger one would hold up
	// the loop's other connections, and its cost is decoding, which goroutines do in parallel.
	FastPathBytes = 32 << 10

	// ReturnStreak is how many eligible requests a connection must make between two returns to an
	// event loop, so that mixed traffic does not move it back and forth. Those that the loop has
	// served count too, so an occasional request that needs the disk costs little.
	ReturnStreak = 16
)

// CountRequest records whether an event loop could have served the connection's last request.
func (c *Conn) CountRequest(eligible bool) {
	c.Bundled = time.Time{}
	if eligible {
		c.streak++
	} else {
		c.streak = min(c.streak, 0)
	}
}

// moveToLoop gives an event loop a duplicate of c's socket, with its slot and its TLS session. If it
// succeeds, c is closed.
func (l *Listener) moveToLoop(c *Conn) bool {
	socket, stream := c.Conn, eventloop.Stream(nil)
	if c.session != nil {
		socket, stream = c.session.wire.Conn, c.session
	}
	tcp, ok := socket.(*net.TCPConn)
	if !ok || len(l.Loops) == 0 {
		return false
	}
	loop := l.Loops[int(l.next.Add(1))%len(l.Loops)]
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	_ = raw.Control(func(fd uintptr) { //nolint:errcheck // if it fails, the connection stays
		own, err := platform.DupSocket(int(fd))
		if err != nil {
			return
		}
		c.closed = loop.AddStream(own, stream)
		if !c.closed {
			platform.CloseSocket(own)
		}
	})
	if c.closed {
		_ = tcp.Close() //nolint:errcheck // the duplicate keeps the connection open
	}
	return c.closed
}

// TakeBack returns the connection for one that leaves an event loop, with the input that the loop
// has not consumed and the number of requests that it has served. Call Attach next.
func (l *Listener) TakeBack(from *eventloop.Conn, in []byte, served int) *Conn {
	c := &Conn{listener: l, streak: min(served-ReturnStreak, 0), loopWait: from.Quiet()}
	c.session, _ = from.Stream().(*session)
	c.ahead.have = in
	if len(in) == 0 {
		c.streak = 1 // it left only to finish a write, and returns before its next request
	}
	return c
}

// Attach takes ownership of the socket fd, and sends what TLS has left unsent on the loop. If it
// returns false, the socket is closed.
func (c *Conn) Attach(fd int) bool {
	if !c.wrap(fd) {
		return false
	}
	if c.session == nil {
		return true
	}
	c.Conn = c.session.attach(c.Conn)
	if c.session.wire.flush() != nil {
		Abort(c.Conn)
		return false
	}
	return true
}

// wrap replaces fd by c.Conn. That briefly needs a second descriptor, so it backs off like Accept
// during a shortage. It returns false if it gives up.
func (c *Conn) wrap(fd int) bool {
	file := os.NewFile(uintptr(fd), "connection")
	defer file.Close() //nolint:errcheck // c.Conn has its own descriptor
	for pause := firstBackoff; pause <= maxBackoff; pause *= 2 {
		var err error
		if c.Conn, err = net.FileConn(file); err == nil {
			return true
		}
		if !isShortage(err) || !c.listener.wait(pause) {
			return false
		}
	}
	return false
}

// Uncount frees the slot of a connection that was closed without Conn.Close.
func (l *Listener) Uncount() { l.slots.Free() }
