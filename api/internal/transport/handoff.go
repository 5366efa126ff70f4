package transport

import (
	"net"
	"os"
	"time"

	"queend/internal/base/platform"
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
	if eligible {
		c.streak++
	} else {
		c.streak = min(c.streak, 0)
	}
}

// moveToLoop gives a duplicate of c's socket to an event loop. If it succeeds, c must be closed.
func (l *Listener) moveToLoop(c *Conn) bool {
	tcp, ok := c.Conn.(*net.TCPConn)
	if !ok || len(l.Loops) == 0 {
		return false
	}
	loop := l.Loops[int(l.next.Add(1))%len(l.Loops)]
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	taken := false
	_ = raw.Control(func(fd uintptr) { //nolint:errcheck // for a closed connection, taken stays false
		own, err := platform.DupSocket(int(fd))
		if err != nil {
			return
		}
		l.slots.open.Add(1)
		if taken = loop.Add(own); !taken {
			l.slots.Free()
			platform.CloseSocket(own)
		}
	})
	return taken
}

// TakeBack returns the connection for a socket that leaves an event loop, with the input that
// the loop has not consumed, the time it has waited for more, and the number of requests that it
// has served. Call Attach next.
func (l *Listener) TakeBack(in []byte, waited time.Duration, served int) *Conn {
	c := &Conn{listener: l, streak: min(served-ReturnStreak, 0), loopWait: waited}
	c.ahead.have = in
	if len(in) == 0 {
		c.streak = 1 // it left only to finish a write, and returns before its next request
	}
	return c
}

// Attach wraps the socket fd, which it takes ownership of. That briefly needs a second descriptor,
// so it backs off like Accept during a shortage. It returns false if it gives up.
func (c *Conn) Attach(fd int) bool {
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
