// Package client is a minimal HTTP/1.1 client for the broker. It uses little CPU time, follows
// a server to its new address after a restart, and never retries, so a caller always knows
// whether a request may have been executed.
package client

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"
)

// errLost means that no complete response arrived, so the request may or may not have been
// executed.
var errLost = errors.New("the answer was lost")

// CallLimit bounds one request of a caller.
const CallLimit = 20 * time.Second

// Conn is an HTTP/1.1 connection with one request in flight. It avoids net/http because the
// load generator shares the CPU with the broker and must use as little of it as possible.
type Conn struct {
	Net  net.Conn
	in   *bufio.Reader
	out  []byte // the request being built
	body []byte // body of the last response
	last bool   // the server closes the connection after the last response
}

// Dial connects to addr.
func Dial(ctx context.Context, addr string) (*Conn, error) {
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errLost, err)
	}
	// A dial to an unused local port can, rarely, connect to itself (TCP simultaneous open).
	if c.LocalAddr().String() == c.RemoteAddr().String() {
		_ = c.Close() //nolint:errcheck // no request was sent
		return nil, fmt.Errorf("%w: nobody listens at %s", errLost, addr)
	}
	return &Conn{Net: c, in: bufio.NewReaderSize(c, 16<<10)}, nil
}

func (c *Conn) Close() { _ = c.Net.Close() } //nolint:errcheck // no response is awaited any more

// Call sends a request and returns the response. The body is valid until the next call.
func (c *Conn) Call(method, path string, body []byte) (int, []byte, error) {
	c.out = AppendRequest(c.out[:0], method, path, body)
	return c.RoundTrip(c.out)
}

// AppendRequest appends a whole request to dst.
func AppendRequest(dst []byte, method, path string, body []byte) []byte {
	dst = append(dst, method...)
	dst = append(dst, ' ')
	dst = append(dst, path...)
	dst = append(dst, " HTTP/1.1\r\nHost: queend\r\n"...)
	if body != nil {
		dst = append(dst, "Content-Type: application/json\r\nContent-Length: "...)
		dst = strconv.AppendInt(dst, int64(len(body)), 10)
		dst = append(dst, "\r\n"...)
	}
	dst = append(dst, "\r\n"...)
	return append(dst, body...)
}

// RoundTrip sends a prepared request and returns the response. The body is valid until the next
// call.
func (c *Conn) RoundTrip(request []byte) (status int, body []byte, err error) {
	if err := c.Send(request); err != nil {
		return 0, nil, err
	}
	return c.Receive()
}

// Send sends a prepared request. Call receive before sending another.
func (c *Conn) Send(request []byte) error {
	if _, err := c.Net.Write(request); err != nil {
		return fmt.Errorf("%w: %w", errLost, err)
	}
	return nil
}

// Receive reads the response to the last request. The body is valid until the next call.
func (c *Conn) Receive() (status int, body []byte, err error) {
	status, length, err := c.head()
	if err != nil {
		return 0, nil, err
	}
	if cap(c.body) < length {
		c.body = make([]byte, length)
	}
	c.body = c.body[:length]
	if _, err := io.ReadFull(c.in, c.body); err != nil {
		return 0, nil, fmt.Errorf("%w: %w", errLost, err)
	}
	return status, c.body, nil
}

var (
	lengthName = []byte("content-length:")
	closeLine  = []byte("connection: close")
)

// head reads the status line and the headers of a response.
func (c *Conn) head() (status, length int, err error) {
	line, err := c.line()
	if err != nil {
		return 0, 0, err
	}
	if len(line) < 12 || !bytes.HasPrefix(line, []byte("HTTP/1.1 ")) {
		return 0, 0, fmt.Errorf("not a status line: %q", line)
	}
	if status, err = strconv.Atoi(string(line[9:12])); err != nil {
		return 0, 0, fmt.Errorf("not a status line: %q", line)
	}
	length = -1
	for {
		line, err := c.line()
		switch {
		case err != nil:
			return 0, 0, err
		case len(line) > 0:
			if err := c.header(line, &length); err != nil {
				return 0, 0, err
			}
		case length >= 0:
			return status, length, nil
		case status == 204:
			return status, 0, nil
		default:
			return 0, 0, fmt.Errorf("an answer of status %d without Content-Length", status)
		}
	}
}

// header parses one header line.
func (c *Conn) header(line []byte, length *int) error {
	if len(line) >= len(lengthName) && bytes.EqualFold(line[:len(lengthName)], lengthName) {
		n, err := strconv.Atoi(string(bytes.TrimSpace(line[len(lengthName):])))
		if err != nil || n < 0 {
			return fmt.Errorf("not a length: %q", line)
		}
		*length = n
	}
	if bytes.EqualFold(line, closeLine) {
		c.last = true
	}
	return nil
}

// line reads one header line, without its end.
func (c *Conn) line() ([]byte, error) {
	line, err := c.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return nil, errors.New("a header line is too long")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errLost, err)
	}
	return bytes.TrimRight(line, "\r\n"), nil
}

// Target publishes a server's address to its clients. The address changes with every start and
// is empty while the server is down.
type Target struct {
	mu   sync.Mutex
	addr string
	up   chan struct{} // closed while there is an address
}

func NewTarget() *Target { return &Target{up: make(chan struct{})} }

// Set publishes the address; an empty one means that the server is down.
func (t *Target) Set(addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.addr == "" && addr != "":
		close(t.up)
	case t.addr != "" && addr == "":
		t.up = make(chan struct{})
	}
	t.addr = addr
}

// Wait returns the address as soon as there is one.
func (t *Target) Wait(ctx context.Context) (string, error) {
	for {
		t.mu.Lock()
		addr, up := t.addr, t.up
		t.mu.Unlock()
		if addr != "" {
			return addr, nil
		}
		select {
		case <-up:
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
	}
}

// Dial connects to the server as soon as it has an address.
func (t *Target) Dial(ctx context.Context) (*Conn, error) {
	addr, err := t.Wait(ctx)
	if err != nil {
		return nil, err
	}
	return Dial(ctx, addr)
}

// Caller sends one request at a time to the target's current address.
type Caller struct {
	Target *Target
	conn   *Conn
	addr   string // of conn
}

// Call sends a request, reconnecting first if necessary. It never retries. The body is valid
// until the next call.
func (c *Caller) Call(ctx context.Context, method, path string, body []byte) (int, []byte, error) {
	addr, err := c.Target.Wait(ctx)
	if err != nil {
		return 0, nil, err
	}
	if c.conn != nil && (c.addr != addr || c.conn.last) {
		c.Close()
	}
	if c.conn == nil {
		if c.conn, err = Dial(ctx, addr); err != nil {
			return 0, nil, err
		}
		c.addr = addr
	}
	_ = c.conn.Net.SetDeadline(time.Now().Add(CallLimit)) //nolint:errcheck // if it fails, so does the call
	status, answer, err := c.conn.Call(method, path, body)
	if err != nil {
		c.Close()
	}
	return status, answer, err
}

// Close ends the connection; the next call makes another one.
func (c *Caller) Close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}
