package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"
)

// Dial returns an admitted connection of KindSnapshot, KindForward or KindJoin. If to is 0, any
// member at address will do. The connection is a *tls.Conn without a deadline. It belongs to the
// caller, and neither the end of ctx nor Close affects it.
func (t *Transport) Dial(ctx context.Context, to uint64, address string, kind Kind) (net.Conn, error) {
	conn, _, err := t.dial(ctx, to, address, kind)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// ErrCopy is wrapped by the error of ReachesItself if another process answers as this member.
var ErrCopy = errors.New("another queend process")

// ReachesItself returns an error unless Config.Address leads to this very Transport. A process
// started on a copy of a member's directory fails this check (CL20). No Handler is called.
func (t *Transport) ReachesItself(ctx context.Context) error {
	conn, instance, err := t.dial(ctx, t.config.ID, t.config.Address, kindProbe)
	if err != nil {
		return err
	}
	abort(conn.NetConn())
	if instance != t.instance {
		return fmt.Errorf("the address %s leads to %w, not to this one", t.config.Address, ErrCopy)
	}
	return nil
}

// dial returns an admitted connection and the text of the reply. Under the TLS connection of a
// stream lies a *batchConn.
func (t *Transport) dial(ctx context.Context, to uint64, address string, kind Kind) (*tls.Conn, string, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, "", err
	}
	dialer := net.Dialer{Timeout: t.timing.connect}
	raw, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, "", err
	}
	if kind.isStream() {
		raw = &batchConn{Conn: raw}
	}
	conn := t.config.Credentials.client(raw, host)
	stop := context.AfterFunc(ctx, func() { abort(raw) })
	reply, err := t.greet(conn, Hello{Cluster: t.config.Cluster(), From: t.config.ID, To: to, Address: t.config.Address, Kind: kind})
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		abort(raw)
		return nil, "", fmt.Errorf("connect to %s: %w", address, err)
	}
	return conn, reply, nil
}

// greet does the dialer's part of the handshake.
func (t *Transport) greet(conn *tls.Conn, hello Hello) (reply string, err error) {
	if err := conn.SetDeadline(time.Now().Add(t.timing.handshake)); err != nil {
		return "", err
	}
	if err := conn.Handshake(); err != nil {
		return "", explainHandshake(err)
	}
	if _, err := conn.Write(hello.encode()); err != nil {
		return "", err
	}
	reply, err = readReply(conn)
	if isAlert(err) { // In TLS 1.3 a client learns only on its first read that it was rejected.
		return "", explainHandshake(err)
	}
	if err != nil {
		return "", err
	}
	return reply, conn.SetDeadline(time.Time{})
}
