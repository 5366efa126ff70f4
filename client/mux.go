package client

import (
	"context"
	"io"
	"net/http"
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

// muxAttempt is the transport of one attempt. It makes a plain request while no multiplexed connection takes its call,
// so it never waits for one.
type muxAttempt struct {
	client  *Client
	address int64
	path    string // with the query, and without the prefix of the address
	body    []byte

	upgrader *http.Transport
	plain    http.RoundTripper
}

func (a *muxAttempt) RoundTrip(req *http.Request) (*http.Response, error) {
	isRedirect := req.Response != nil
	if isRedirect || len(a.body) > maxCallBody || !isCallTarget(a.path) {
		return a.plain.RoundTrip(req)
	}
	if conn := a.connection(); conn != nil {
		resp, err := conn.call(req.Context(), req.Method, a.path, a.body)
		if err != nil {
			return nil, err
		}
		if resp != nil && resp.Header.Get("X-Queen-Code") != "not_multiplexed" {
			return resp, nil
		}
	}
	return a.plain.RoundTrip(req)
}

func isCallTarget(path string) bool {
	isInvisible := func(c rune) bool { return c <= ' ' || c > '~' || c == '#' }
	return strings.HasPrefix(path, "/api/v1/") && len(path) <= maxCallTarget && !strings.ContainsFunc(path, isInvisible)
}

// connection returns nil if none is open, and may then begin to open one.
func (a *muxAttempt) connection() *muxConn {
	m := &a.client.muxes[a.address]
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conn != nil && !m.conn.retired.Load() {
		return m.conn
	}
	m.plain++
	if m.plain > plainCalls && !m.isOpening && time.Now().After(m.nextOpen) {
		m.isOpening = true
		go func() {
			conn, pause := a.upgrade()
			m.mu.Lock()
			defer m.mu.Unlock()
			m.conn, m.plain, m.isOpening, m.nextOpen = conn, 0, false, time.Now().Add(pause)
		}()
	}
	return nil
}

// upgrade returns nil if it fails. That needs no report, because the plain requests meet the same cause or do the work.
func (a *muxAttempt) upgrade() (conn *muxConn, pause time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), upgradeTimeout)
	defer cancel()
	req, err := a.client.request(ctx, a.client.urls.all[a.address], http.MethodGet, api("mux"), nil)
	if err != nil {
		return nil, refusedPause
	}
	if user := req.URL.User; user != nil && a.client.token == "" { // as http.Client does
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	req.Header.Set("X-Queen-Audit", strconv.FormatBool(a.client.audit))
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", "queend-mux")
	upgrader := a.upgrader.Clone() // without HTTP/2, which has no upgrades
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
