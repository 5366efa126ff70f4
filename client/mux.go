package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// plainCalls is how many requests a client makes before it opens a multiplexed connection. Unlike the plain ones,
	// that is its own, so a client that is made for a few calls should leave none behind.
	plainCalls = 32

	// The least time between two attempts to open one.
	reopenPause  = time.Second
	refusedPause = time.Minute // after a proxy has shown that it allows none

	upgradeTimeout = 30 * time.Second
)

// multiplexer keeps the multiplexed connection to one address (docs/reference/multiplexing.md).
type multiplexer struct {
	mu        sync.Mutex
	conn      *muxConn // may be nil or retired
	plain     int      // requests since the last attempt to open one
	isOpening bool
	nextOpen  time.Time
}

// multiplexed makes a call over the multiplexed connection to an address. It returns neither a response nor an error
// if a plain request is needed, so it never waits for a connection.
func (c *Client) multiplexed(ctx context.Context, address int64, method, path string, body []byte) (response, error) {
	stock, isStock := c.transport().(*http.Transport)
	mayUpgrade := isStock && c.http.Jar == nil && stock.ResponseHeaderTimeout == 0
	if !mayUpgrade || len(body) > maxCallBody || !isCall(method, path) {
		return response{}, nil
	}
	conn := c.connection(address, stock)
	if conn == nil {
		return response{}, nil
	}
	if c.http.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.http.Timeout)
		defer cancel()
	}
	reply, err := conn.call(ctx, method, path, body)
	if err != nil { // as http.Client reports it
		op := method[:1] + strings.ToLower(method[1:])
		return response{}, &url.Error{Op: op, URL: c.urls.redacted[address] + path, Err: err}
	}
	if reply.header.Get("X-Queen-Code") == "not_multiplexed" {
		return response{}, nil
	}
	c.warn(reply.header)
	return reply, nil
}

func isCall(method, path string) bool {
	isInvisible := func(c rune) bool { return c <= ' ' || c > '~' || c == '#' }
	return slices.Contains([]string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete}, method) &&
		strings.HasPrefix(path, "/api/v1/") && len(path) <= maxCallTarget && !strings.ContainsFunc(path, isInvisible)
}

// connection returns nil if none is open, and may then begin to open one.
func (c *Client) connection(address int64, stock *http.Transport) *muxConn {
	m := &c.muxes[address]
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conn != nil && !m.conn.retired.Load() {
		return m.conn
	}
	m.plain++
	if m.plain > plainCalls && !m.isOpening && time.Now().After(m.nextOpen) {
		m.isOpening = true
		go func() {
			conn, pause := c.upgrade(address, stock)
			m.mu.Lock()
			defer m.mu.Unlock()
			m.conn, m.plain, m.isOpening, m.nextOpen = conn, 0, false, time.Now().Add(pause)
		}()
	}
	return nil
}

// upgrade returns nil if it fails. That needs no report, because the plain requests meet the same cause or do the work.
func (c *Client) upgrade(address int64, stock *http.Transport) (conn *muxConn, pause time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), upgradeTimeout)
	defer cancel()
	req, err := c.request(ctx, c.urls.all[address], http.MethodGet, api("mux"), nil)
	if err != nil {
		return nil, refusedPause
	}
	if user := req.URL.User; user != nil && c.token == "" { // as http.Client does
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	req.Header.Set("X-Queen-Audit", strconv.FormatBool(c.audit))
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", "queend-mux")
	upgrader := stock.Clone() // without HTTP/2, which has no upgrades
	upgrader.DisableKeepAlives, upgrader.TLSNextProto, upgrader.Protocols = true, nil, new(http.Protocols)
	upgrader.Protocols.SetHTTP1(true)
	if upgrader.TLSClientConfig != nil {
		upgrader.TLSClientConfig.NextProtos = nil
	}
	resp, err := upgrader.RoundTrip(req)
	if err != nil {
		return nil, reopenPause
	}
	if socket, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		return newMuxConn(socket), reopenPause
	}
	_ = resp.Body.Close() //nolint:errcheck // only read from
	if resp.StatusCode >= http.StatusInternalServerError {
		return nil, reopenPause
	}
	return nil, refusedPause
}
