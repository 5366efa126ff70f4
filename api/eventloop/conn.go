package eventloop

import (
	"net/netip"
	"syscall"
	"time"

	"queend/internal/platform"
)

// Conn is one connection of a loop. Except for Wake, its methods may be called only from the
// Handler's methods.
type Conn struct {
	// State is for the handler's own use.
	State any

	loop       *Loop
	fd         int
	stream     Stream     // nil for a plain socket
	peer       netip.Addr // zero until PeerAddress has asked for it
	in         []byte     // input not yet consumed
	out        []byte     // responses of this batch
	listed     bool       // in Loop.batch or Loop.previous
	waiting    bool       // a request is parked until Resume
	muted      bool       // input arrived while waiting, so read events are disabled
	leaving    bool       // handed off after this batch
	held       bool       // handed off after this batch, with its responses unsent
	closeAfter bool       // closed after this batch
	closed     bool
	deferrable bool
	overlapped bool // in Loop.previous, whose goroutine reads it and sets sent
	sent       sendResult
	lastActive time.Time // last input, or end of a wait

	woken bool // in Loop.woken; guarded by Loop.mu
}

// sendResult is what has become of Conn.out.
type sendResult struct {
	tried bool
	n     int
	err   error
}

const (
	hungUp    = platform.PeerClosed | platform.Broken
	listening = platform.Readable | platform.PeerClosed
)

// Append adds to the output that is sent at the end of the batch. write appends it to dst.
func (c *Conn) Append(write func(dst []byte) []byte) {
	if c.out == nil {
		c.out = c.loop.buffers.get()
	}
	c.out = write(c.out)
	c.loop.list(c)
}

// HasAnswers reports whether c has responses to send at the end of this batch.
func (c *Conn) HasAnswers() bool { return len(c.out) > 0 }

// Hold stops the loop from sending c's responses of this batch; Leave receives them with the
// connection. End calls it if the responses are not durable in time.
func (c *Conn) Hold() {
	c.held = true
	c.loop.list(c)
}

// Quiet returns how long ago c last sent something or ended a wait.
func (c *Conn) Quiet() time.Duration { return time.Since(c.lastActive) }

// Wake makes the loop call Handler.Resume for c. It may be called from any goroutine, with any lock
// held, and more than once.
func (c *Conn) Wake() {
	l := c.loop
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.woken {
		return
	}
	c.woken = true
	l.woken = append(l.woken, c)
	l.notify()
}

// HungUp reports whether the client has hung up. On a plain socket it cannot detect that after
// unread input. A Stream may announce its end with input, as TLS does, so there it looks further.
func (c *Conn) HungUp() bool {
	if c.stream != nil {
		return platform.ClosedByPeer(c.fd)
	}
	return platform.HungUp(c.fd)
}

// PeerAddress returns the IP address of the client, or the zero address if the socket has none.
func (c *Conn) PeerAddress() netip.Addr {
	if !c.peer.IsValid() {
		c.peer = platform.PeerAddress(c.fd)
	}
	return c.peer
}

// list schedules finish for c at the end of the batch.
func (l *Loop) list(c *Conn) {
	if !c.listed {
		c.listed = true
		l.batch = append(l.batch, c)
	}
}

// handleEvent handles the epoll events of c.
func (l *Loop) handleEvent(c *Conn, events uint32) {
	l.reclaim(c)
	switch {
	case c.closed || c.leaving || c.closeAfter:
	case c.waiting && events&hungUp != 0:
		before := len(c.out)
		l.handler.Gone(c)
		if len(c.out) > before {
			l.proceed(c, More)
		} else {
			l.closeAfterBatch(c)
		}
	case c.waiting:
		c.muted = true
		_ = l.poller.Modify(c.fd, platform.PeerClosed) //nolint:errcheck // at worst the event repeats
	default:
		l.read(c)
	}
}

// closeAfterBatch closes a connection whose input has ended. Its responses of this batch are sent
// first: the client may have closed only its sending side, and if it is gone, the handler must
// learn that the write failed.
func (l *Loop) closeAfterBatch(c *Conn) {
	c.waiting = false
	c.closeAfter = true
	if !c.listed {
		l.drop(c)
	}
}

// read reads the available input and serves it.
func (l *Loop) read(c *Conn) {
	at := copy(l.buffer, c.in)
	n, err := c.receive(l.buffer[at:])
	switch {
	case err == syscall.EAGAIN || err == syscall.EINTR:
		return
	case err == ErrPending:
		c.in, c.lastActive = append(c.in, l.buffer[at:at+n]...), l.now
		l.next(c, Hand)
		return
	case err == nil && n == 0 && at > 0:
		l.next(c, Hand) // the new owner responds to the truncated request
		return
	case err != nil || n <= 0:
		l.closeAfterBatch(c)
		return
	}
	c.lastActive = l.now
	l.feed(c, l.buffer[:at+n])
}

// feed serves the requests in data in order, and keeps the unconsumed rest.
func (l *Loop) feed(c *Conn, data []byte) {
	for len(data) > 0 {
		used, next := l.handler.Serve(c, data)
		data = data[used:]
		if next == More && used > 0 {
			continue
		}
		c.in = append(c.in[:0], data...)
		l.next(c, next)
		return
	}
	c.in = c.in[:0]
}

// next applies the handler's decision.
func (l *Loop) next(c *Conn, next Next) {
	switch next {
	case Wait:
		c.waiting = true
	case Hand:
		c.leaving = true
		l.list(c)
	case Close:
		c.closeAfter = true
		l.list(c)
	default:
		if len(c.in) >= len(l.buffer) {
			c.leaving = true // the request does not fit the read buffer
			l.list(c)
		}
	}
}

// resume continues the parked request of c.
func (l *Loop) resume(c *Conn) {
	if next := l.handler.Resume(c); next != Wait {
		l.proceed(c, next)
	}
}

// proceed ends the wait of c and serves the input that has been buffered meanwhile.
func (l *Loop) proceed(c *Conn, next Next) {
	c.waiting, c.lastActive = false, l.now
	if c.muted {
		c.muted = false
		if l.poller.Modify(c.fd, listening) != nil && next == More {
			next = Hand // the loop would get no more read events
		}
	}
	if next != More || len(c.in) == 0 {
		l.next(c, next)
		return
	}
	l.feed(c, l.buffer[:copy(l.buffer, c.in)])
}

// write tries once to send the responses of c.
func (c *Conn) write() {
	if !c.sent.tried && !c.closed && !c.held && len(c.out) > 0 {
		c.sent.tried = true
		c.sent.n, c.sent.err = c.send(c.out)
	}
}

// finish sends the responses of c at the end of a batch, and hands it off or closes it if due.
func (l *Loop) finish(c *Conn) {
	c.listed = false
	if c.closed {
		return
	}
	if c.held {
		l.handOff(c, c.in, c.out)
		return
	}
	if len(c.out) > 0 {
		c.write()
		n, err := c.sent.n, c.sent.err
		c.sent = sendResult{}
		if err != nil && err != syscall.EAGAIN && err != syscall.EINTR && err != ErrPending {
			l.handler.Answered(c, false)
			l.drop(c)
			return
		}
		if n = max(n, 0); n < len(c.out) || err == ErrPending {
			l.handOff(c, c.in, c.out[n:])
			return
		}
		l.handler.Answered(c, true)
	}
	switch {
	case c.leaving:
		l.handOff(c, c.in, nil)
		return
	case c.closeAfter:
		l.drop(c)
		return
	}
	l.buffers.put(c.out)
	c.out = nil
}

// handOff removes c from the loop and passes it to Handler.Leave.
func (l *Loop) handOff(c *Conn, in, out []byte) {
	c.closed = true
	delete(l.conns, int32(c.fd))
	_ = l.poller.Remove(c.fd) //nolint:errcheck // it is registered, so this cannot fail
	l.handler.Leave(c, c.fd, in, out)
}

// drop closes c.
func (l *Loop) drop(c *Conn) {
	if c.closed {
		return
	}
	c.closed = true
	delete(l.conns, int32(c.fd))
	if c.stream != nil {
		c.stream.End(c.fd)
	}
	platform.CloseSocket(c.fd)
	l.handler.Closed()
}
