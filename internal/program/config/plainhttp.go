package config

import (
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// guardedListener lies below TLS and responds to clients that send plain HTTP. TLS would only
// close the connection, which a client cannot tell from a response that was lost.
type guardedListener struct{ net.Listener }

func (l guardedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &guardedConn{Conn: c}, nil
}

// guardedConn checks the first byte that it reads. TLS never reads concurrently.
type guardedConn struct {
	net.Conn
	checked bool
}

// NetConn returns the wrapped connection, so that the server can reach the socket.
func (c *guardedConn) NetConn() net.Conn { return c.Conn }

var errPlainHTTP = errors.New("the client sent plain HTTP to a TLS port")

func (c *guardedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && !c.checked {
		c.checked = true
		// An HTTP method starts with a capital letter, and a TLS handshake with the byte 22.
		if 'A' <= b[0] && b[0] <= 'Z' {
			return 0, errors.Join(errPlainHTTP, c.refuse())
		}
	}
	return n, err
}

// refuse responds and then discards input for a short time. Closing a socket with unread
// input resets the connection, and the client could lose the response.
func (c *guardedConn) refuse() error {
	const body = `{"error":"this port accepts only TLS; use https://","code":"tls_required"}`
	if err := c.SetDeadline(time.Now().Add(2 * time.Second)); err != nil {
		return err
	}
	const head = "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nContent-Length: %d\r\nConnection: close\r\n\r\n"
	if _, err := fmt.Fprintf(c.Conn, head+body, len(body)); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, c.Conn)
	return err
}
