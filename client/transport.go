package client

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
)

const (
	maxIdleConnections = 1024 // to one address; net/http keeps 2, and reconnects for the rest
	maxRedirects       = 10   // as in net/http
	maxDiscarded       = 64 << 10
	maxLoggedWarnings  = 1000
)

// stockTransport is nil if the program had replaced http.DefaultTransport before this package started.
var stockTransport, _ = http.DefaultTransport.(*http.Transport)

// sharedTransport serves all clients, because a Client has no Close that could free a pool of its own.
var sharedTransport = sync.OnceValue(func() *http.Transport {
	t := stockTransport.Clone()
	t.MaxIdleConns, t.MaxIdleConnsPerHost = 0, maxIdleConnections
	return t
})

// transport respects a program that has replaced http.DefaultTransport, for example to trace or to mock it.
func (c *Client) transport() http.RoundTripper {
	switch {
	case c.http.Transport != nil:
		return c.http.Transport
	case http.DefaultTransport != stockTransport:
		return http.DefaultTransport
	}
	return sharedTransport()
}

// do sends every plain request of the client, and passes on the warnings of its response. A redirect that
// is not followed is an [Error]. With sendOnce, net/http does not resend a GET on its own.
func (c *Client) do(req *http.Request, sendOnce bool) (*http.Response, error) {
	caller := *c.http // a copy, because the application may use its client for other requests
	caller.CheckRedirect, caller.Transport = c.checkRedirect, c.transport()
	if sendOnce {
		caller.Transport = noResend{caller.Transport}
	}
	resp, err := caller.Do(req)
	if err != nil {
		return nil, err
	}
	c.warn(resp.Header)
	if resp.StatusCode/100 != 3 {
		return resp, nil
	}
	target, err := resp.Location()
	if err != nil {
		return resp, nil //nolint:nilerr // without an address, the caller reports the status
	}
	defer resp.Body.Close() //nolint:errcheck // only read from
	discard(resp.Body)
	text := fmt.Sprintf("the %s request was redirected to %s and not sent there; use the broker's new URL",
		req.Method, target.Redacted())
	return nil, &Error{Status: resp.StatusCode, Text: text, Foreign: true}
}

func (c *Client) warn(header http.Header) {
	for _, warning := range header.Values("X-Queen-Warning") {
		c.onWarning(warning)
	}
}

// logEachOnce returns the default of Config.OnWarning. It starts afresh after many different texts.
func logEachOnce() func(warning string) {
	var mu sync.Mutex
	logged := map[string]bool{}
	return func(warning string) {
		mu.Lock()
		defer mu.Unlock()
		if logged[warning] {
			return
		}
		if len(logged) == maxLoggedWarnings {
			clear(logged)
		}
		logged[warning] = true
		slog.Warn("queend", "warning", warning)
	}
}

// checkRedirect stops at a redirect that changes the method. After 301, 302 or 303, net/http sends
// a GET in place of a write, and many routes answer that with 200 although nothing has changed.
func (c *Client) checkRedirect(next *http.Request, via []*http.Request) error {
	if c.http.CheckRedirect != nil {
		// The application's policy comes first, because it may restore the method.
		if err := c.http.CheckRedirect(next, via); err != nil {
			return err
		}
	} else if len(via) >= maxRedirects {
		return http.ErrUseLastResponse
	}
	if next.Method != via[0].Method {
		return http.ErrUseLastResponse
	}
	return nil
}

// noResend is a transport for pops. net/http resends a GET when a reused connection breaks, which would
// hide the loss of a batch. It cannot resend a body, and it does not transmit an empty one. The body is
// added here because http.Client would not follow a 307 or a 308 with it.
type noResend struct{ next http.RoundTripper }

func (t noResend) RoundTrip(req *http.Request) (*http.Response, error) {
	once := *req
	once.Body, once.GetBody = io.NopCloser(strings.NewReader("")), nil
	return t.next.RoundTrip(&once)
}

// discard reads a short rest of a response, because net/http reuses a connection only after that.
func discard(body io.Reader) {
	_, _ = io.CopyN(io.Discard, body, maxDiscarded) //nolint:errcheck // a failure only costs the connection
}
