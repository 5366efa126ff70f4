package transport

import (
	"bytes"
	"errors"
	"io"
)

// Read gives fasthttp the head of a request and nothing after it; Upload reads the body. A call
// also means that the previous response was written. Between requests, Read may move the socket to
// an event loop; it then returns io.EOF so that fasthttp lets go.
func (c *Conn) Read(b []byte) (int, error) {
	c.Undo = nil
	c.Memory.Load().Release()
	// fasthttp waits for the first byte of a request with a buffer of one byte.
	idle := len(b) == 1 && !c.head.begun
	if len(c.ahead.have) == 0 {
		if idle && c.streak > 0 && c.listener.moveToLoop(c) {
			return 0, io.EOF
		}
		if err := c.ahead.fill(c.Conn, idle); err != nil {
			return 0, err
		}
	}
	n, err := c.head.scan(c.ahead.have[:min(len(b), len(c.ahead.have))])
	if err != nil {
		return 0, err
	}
	return c.ahead.take(b[:n]), nil
}

// ReadUpgraded reads what follows the request that has switched the connection to another protocol.
func (c *Conn) ReadUpgraded(b []byte) (int, error) {
	if n := c.ahead.take(b); n > 0 {
		return n, nil
	}
	return c.Conn.Read(b)
}

// headScanner finds the end of a request head in input that arrives in pieces.
type headScanner struct {
	begun  bool   // the request line has begun; empty lines before it do not end a head
	fields bool   // the request line has ended
	last   uint32 // the last four bytes
}

// ErrLineEnd rejects a head that ends with a bare line feed. fasthttp would wait for CR LF CR LF
// and then end the head at the earlier empty line, so it and headScanner would disagree about where
// the body begins.
var ErrLineEnd = errors.New("the lines of the request's head must end with CR LF")

// scan returns how many bytes of piece fasthttp gets next. After the end of a head it resets for
// the next request.
//
// It also stops after the request line and before an error. fasthttp parses whatever its first read
// returns, but afterwards only complete heads, so its response to a malformed head would otherwise
// depend on packet boundaries.
func (h *headScanner) scan(piece []byte) (int, error) {
	const crlfcrlf, lfcrlf, lflf = 0x0d0a0d0a, 0x0a0d0a, 0x0a0a
	for i := 0; i < len(piece); i++ {
		if h.begun { // only the end of a line matters, and a token makes one long
			end := bytes.IndexByte(piece[i:], '\n')
			if end < 0 {
				end = len(piece) - i
			}
			i += max(end-4, 0)
		}
		c := piece[i]
		last := h.last<<8 | uint32(c)
		switch {
		case c != '\n':
			h.begun = h.begun || c != '\r'
		case !h.begun:
		case !h.fields:
			h.fields, h.last = true, last
			return i + 1, nil
		case last == crlfcrlf:
			*h = headScanner{}
			return i + 1, nil
		case last&0xffffff == lfcrlf || last&0xffff == lflf:
			if i > 0 {
				return i, nil
			}
			return 0, ErrLineEnd
		}
		h.last = last
	}
	return len(piece), nil
}
