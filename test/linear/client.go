package linear

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"sync"
	"sync/atomic"
	"time"
)

var (
	// errUnsent means that the broker was down or had no leader, so the request had no effect.
	errUnsent = errors.New("not sent")
	// errLost means that the outcome of the request is unknown.
	errLost = errors.New("the answer was lost")
)

// patience is the timeout for operations that should be immediate. It only expires when
// something is broken.
const patience = 30 * time.Second

// Target publishes the broker's address to the clients. It is empty while the broker is down.
type Target struct {
	// DiskFaults makes every 5xx status a lost call. Otherwise only 503 is, and the others are errors.
	DiskFaults atomic.Bool

	mu   sync.Mutex
	addr string
	life int // counts the starts
}

// Set publishes an address, or with "" keeps the clients from sending.
func (t *Target) Set(addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addr = addr
	if addr != "" {
		t.life++
	}
}

func (t *Target) get() (addr string, life int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.addr, t.life
}

// notDone matches the 503 responses which promise that nothing was done.
var notDone = regexp.MustCompile(`"no_leader"|"starting: `)

// httpClient sends one request at a time on its own connection and never retries. net/http would
// repeat a pop that hit a closed connection.
type httpClient struct {
	target *Target
	net    net.Conn
	in     *bufio.Reader
	life   int // which start of the broker it is connected to
}

// connect connects to the current broker process, if not already connected.
func (c *httpClient) connect() error {
	addr, life := c.target.get()
	if addr == "" {
		return errUnsent
	}
	if c.net != nil && c.life == life {
		return nil
	}
	c.close()
	conn, err := net.DialTimeout("tcp", addr, patience)
	if err != nil {
		return errUnsent
	}
	// A dial to an unused local port can, rarely, connect to itself.
	if conn.LocalAddr().String() == conn.RemoteAddr().String() {
		_ = conn.Close() //nolint:errcheck // nothing was sent
		return errUnsent
	}
	c.net, c.in, c.life = conn, bufio.NewReader(conn), life
	return nil
}

func (c *httpClient) close() {
	if c.net != nil {
		_ = c.net.Close() //nolint:errcheck // no response is awaited
		c.net = nil
	}
}

// call sends a request and decodes the response body, if any, into answer. If leave is not 0,
// it closes the connection after that time. The error is errUnsent, errLost, or a description
// of a malformed response.
func (c *httpClient) call(method, path string, body any, leave time.Duration, answer any) (status int, err error) {
	if c.net == nil {
		return 0, errUnsent
	}
	var text []byte
	if body != nil {
		if text, err = json.Marshal(body); err != nil {
			return 0, err
		}
	}
	req, err := http.NewRequest(method, "http://queend"+path, bytes.NewReader(text))
	if err != nil {
		return 0, err
	}
	limit := patience
	if leave > 0 {
		limit = leave
	}
	_ = c.net.SetDeadline(time.Now().Add(limit)) //nolint:errcheck // fails on a closed connection only, as the call then does
	if err := req.Write(c.net); err != nil {
		c.close()
		return 0, errLost
	}
	resp, err := http.ReadResponse(c.in, req)
	if err != nil {
		c.close()
		return 0, errLost
	}
	got, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close() //nolint:errcheck // only read from
	if err != nil {
		c.close()
		return 0, errLost
	}
	if resp.Close {
		c.close()
	}
	switch {
	case resp.StatusCode == http.StatusServiceUnavailable && notDone.Match(got):
		return resp.StatusCode, errUnsent
	case resp.StatusCode == http.StatusServiceUnavailable, resp.StatusCode >= 500 && c.target.DiskFaults.Load():
		return resp.StatusCode, errLost
	case resp.StatusCode == http.StatusNoContent:
		return resp.StatusCode, nil
	case resp.StatusCode >= 300:
		return resp.StatusCode, fmt.Errorf("%s %s answered %d: %.300s", method, path, resp.StatusCode, got)
	}
	if err := json.Unmarshal(got, answer); err != nil {
		return resp.StatusCode, fmt.Errorf("%s %s: %w: %.300s", method, path, err, got)
	}
	return resp.StatusCode, nil
}
