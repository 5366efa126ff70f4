package transport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

var errPlainHTTP = errors.New("the client sent plain HTTP to a TLS port")

// refusePlainHTTP responds 400 and returns an error if the first byte on a TLS port begins a plain
// request. TLS would only close the connection, which a client cannot tell from a lost response.
func refusePlainHTTP(c net.Conn, first byte) error {
	// An HTTP method starts with a capital letter, and a TLS handshake with the byte 22.
	if first < 'A' || first > 'Z' {
		return nil
	}
	return errors.Join(errPlainHTTP, demandTLS(c))
}

// demandTLS responds and then discards input for a short time. Closing a socket with unread
// input resets the connection, and the client could lose the response.
func demandTLS(c net.Conn) error {
	const body = `{"error":"this port accepts only TLS; use https://","code":"tls_required"}`
	if err := c.SetDeadline(time.Now().Add(lingerTime)); err != nil {
		return err
	}
	const head = "HTTP/1.1 400 Bad Request\r\nContent-Type: application/json\r\nContent-Length: %d\r\n" +
		CodeHeader + ": bad_request\r\nConnection: close\r\n\r\n"
	if _, err := fmt.Fprintf(c, head+body, len(body)); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, c)
	return err
}
