package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

const (
	// maxHandshakes bounds the connections that are not authenticated yet. Further ones wait in
	// the listener's backlog.
	maxHandshakes = 256
	// maxUnread bounds what is read and discarded after a failed handshake.
	maxUnread = 64 << 10
)

// accept serves the listener until it is closed.
func (t *Transport) accept() {
	handshakes := make(chan struct{}, maxHandshakes)
	for {
		select {
		case handshakes <- struct{}{}:
		case <-t.ctx.Done():
			return
		}
		raw, err := t.config.Listener.Accept()
		if err == nil {
			t.goroutines.Go(func() { t.serve(raw, func() { <-handshakes }) })
			continue
		}
		<-handshakes
		if t.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
			return
		}
		t.failures.failed(subject{}, "cannot accept connections of peers", err)
		Sleep(t.ctx, maxBackoff) // The process may be out of file descriptors for a while.
	}
}

// serve authenticates and admits one connection, and then reads it or hands it on.
func (t *Transport) serve(raw net.Conn, handshakeDone func()) {
	defer context.AfterFunc(t.ctx, func() { abort(raw) })()
	conn := t.config.Credentials.server(raw)
	version, body, err := t.authenticate(conn)
	if err != nil {
		t.inboundFailed(raw, 0, "rejected a connection to the peer port", err)
		// Closing with unread input resets the connection, and the dialer could miss the TLS alert.
		if errors.Is(err, ErrCredentials) {
			_, _ = io.CopyN(io.Discard, raw, maxUnread) //nolint:errcheck // ends with the dialer's close or the handshake's deadline
		}
		abort(raw)
		handshakeDone()
		return
	}
	handshakeDone()

	hello, err := parseHello(version, body)
	if hello.Kind.isStream() {
		// Before Admit, so that a member cannot slip in between its removal and Forget.
		defer t.track(raw, hello.From)()
	}
	if err == nil {
		err = t.admit(hello)
	}
	if err != nil {
		t.inboundFailed(raw, hello.From, "refused a peer", err)
		_ = writeReply(conn, replyRefused, err.Error()) //nolint:errcheck // the connection ends either way
		abort(raw)
		return
	}

	var reply string
	if hello.Kind == kindProbe {
		reply = t.instance
	}
	switch err := errors.Join(writeReply(conn, replyAdmitted, reply), conn.SetDeadline(time.Time{})); {
	case err != nil || hello.Kind == kindProbe: // The dialer reports a reply that it did not get.
		abort(raw)
	case hello.Kind.isStream():
		t.receive(conn, hello)
	default:
		t.config.Handler.Serve(hello, conn)
	}
}

// authenticate does the TLS handshake and reads the envelope of the hello.
func (t *Transport) authenticate(conn *tls.Conn) (version uint16, body []byte, err error) {
	if err := conn.SetDeadline(time.Now().Add(t.timing.handshake)); err != nil {
		return 0, nil, err
	}
	if err := conn.Handshake(); err != nil {
		return 0, nil, explainHandshake(err)
	}
	return readEnvelope(conn)
}

func (t *Transport) admit(h Hello) error {
	if h.To != 0 && h.To != t.config.ID {
		return fmt.Errorf("the member at %s is %d, not %d: it has been replaced, or belongs to another cluster (its own is %s, the caller's %s)",
			t.config.Address, t.config.ID, h.To, t.config.Cluster(), h.Cluster)
	}
	if h.Kind == kindProbe {
		return nil
	}
	return t.config.Handler.Admit(h)
}

// track lets Forget close an accepted stream, until untrack is called.
func (t *Transport) track(raw net.Conn, from uint64) (untrack func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.inbound[raw] = from
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.inbound, raw)
	}
}

// receive delivers the frames of a stream until it ends. Keep-alives have their own goroutine,
// so that a busy handler does not look like a dead network.
func (t *Transport) receive(conn *tls.Conn, from Hello) {
	raw := conn.NetConn()
	defer abort(raw)
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	t.goroutines.Go(func() {
		for first := true; Sleep(ctx, t.timing.keepAlive); first = false {
			if _, err := conn.Write([]byte{0}); err != nil {
				return // The read fails too, at the latest when the dialer misses the keep-alives.
			}
			if first {
				t.inboundRecovered(raw, from.From)
			}
		}
	})
	err := deliver(&silenceReader{conn: conn, limit: t.timing.silence}, from, t.config.ID, t.config.Handler)
	// The link in the other direction logs a member that is gone.
	if !errors.As(err, new(*net.OpError)) && !errors.Is(err, io.ErrUnexpectedEOF) {
		t.inboundFailed(raw, from.From, "closed the connection of a peer that sent invalid data", err)
	}
}

func (t *Transport) inboundFailed(raw net.Conn, from uint64, message string, err error) {
	// A connection that just ends is a health check of the port, or a dialer that gave up.
	if t.ctx.Err() == nil && !errors.Is(err, io.EOF) {
		t.failures.failed(subject{member: from, address: remoteHost(raw)}, message, err)
	}
}

func (t *Transport) inboundRecovered(raw net.Conn, from uint64) {
	t.failures.recovered(subject{address: remoteHost(raw)}, "admitted a peer from a host that was rejected before")
	t.failures.recovered(subject{member: from, address: remoteHost(raw)}, "admitted a peer that was refused before")
}

// remoteHost leaves out the port, which changes with every attempt.
func remoteHost(conn net.Conn) string {
	address := conn.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}
