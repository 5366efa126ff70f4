package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"queend/client"
	"queend/internal/config"
)

// endpoint makes the requests of forward. Any part of its URL except the host may be a credential, so no
// error contains more than the host.
type endpoint struct {
	url     *url.URL
	headers http.Header // of -header
	signers []*standardwebhooks.Webhook

	// An http.Client would follow redirects, and put the URL into its errors.
	pooled, fresh *http.Transport
}

// errNoConnection marks the error of a request that has not reached the endpoint.
var errNoConnection = errors.New("no connection")

var errGone = errors.New("the endpoint responded with 410 Gone, so it wants no more requests")

func newEndpoint(address string, concurrency int) (*endpoint, error) {
	u, err := url.Parse(config.CleanValue(address))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return nil, errors.New("a URL such as https://example.com/hooks is required")
	}
	if port, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16); err != nil || port == 0 {
		return nil, errors.New("the port is not between 1 and 65535")
	}
	if strings.Contains(u.RawQuery, " ") { // net/http escapes one only in the path
		return nil, errors.New("the query has a space; write it as %20")
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConns, transport.MaxIdleConnsPerHost = concurrency, concurrency
	transport.MaxResponseHeaderBytes, transport.DisableCompression = 1<<20, true
	fresh := transport.Clone()
	fresh.DisableKeepAlives = true
	return &endpoint{url: u, pooled: transport, fresh: fresh}, nil
}

// postResult is the end of one attempt.
type postResult struct {
	outcome    outcome
	err        error         // the cause, unless the message was accepted
	retryAfter time.Duration // 0 unless the endpoint has asked for a delay
}

// try makes one attempt to deliver m.
func (e *endpoint) try(ctx context.Context, m client.Message, timeout time.Duration) postResult {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := e.post(ctx, m)
	switch {
	case err == nil:
		return resultOfResponse(response)
	case errors.Is(ctx.Err(), context.Canceled):
		return postResult{outcome: abandoned, err: err}
	case errors.Is(err, errNoConnection):
		return postResult{outcome: unreachable, err: err}
	case ctx.Err() != nil:
		return postResult{outcome: unclear, err: fmt.Errorf("no response within %v", timeout)}
	}
	return postResult{outcome: unclear, err: fmt.Errorf("no response: %w", err)}
}

func resultOfResponse(response *http.Response) postResult {
	status := response.StatusCode
	if status == http.StatusGone {
		return postResult{outcome: abandoned, err: errGone}
	}
	delay, _ := retryAfter(response.Header.Get("Retry-After"), time.Now())
	return postResult{outcomeOf(status), fmt.Errorf("the endpoint responded with status %d", status), delay}
}

// post sends m, and returns the response with its body closed. If a connection that was used before breaks, the
// endpoint may just have closed it as idle, so m is sent once more, on a new one.
func (e *endpoint) post(ctx context.Context, m client.Message) (*http.Response, error) {
	var mayBeStale atomic.Bool
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn:              func(info httptrace.GotConnInfo) { mayBeStale.Store(info.Reused) },
		GotFirstResponseByte: func() { mayBeStale.Store(false) },
	})
	response, err := e.postThrough(traced, e.pooled, m)
	if err == nil || !mayBeStale.Load() || ctx.Err() != nil {
		return response, err
	}
	response, again := e.postThrough(ctx, e.fresh, m)
	if errors.Is(again, errNoConnection) {
		return nil, err // m may have crashed the endpoint
	}
	return response, again
}

func (e *endpoint) postThrough(ctx context.Context, t *http.Transport, m client.Message) (*http.Response, error) {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { connected.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }, // after the TLS handshake
	})
	request, err := e.request(ctx, m)
	if err != nil {
		return nil, err
	}
	response, err := t.RoundTrip(request)
	if err != nil && !connected.Load() {
		return nil, fmt.Errorf("%w: %w", errNoConnection, err)
	}
	if err != nil {
		return nil, err
	}
	// Only the status matters, but a connection is reused only after its response has been read.
	_, _ = io.CopyN(io.Discard, response.Body, 64<<10) //nolint:errcheck // a failure only costs the connection
	_ = response.Body.Close()                          //nolint:errcheck // only read from
	return response, nil
}

// retryAfter reads a Retry-After header, which has seconds or a date. The delay is at least a second, so
// that an endpoint which says 0, or whose clock is behind, is not called in a tight loop.
func retryAfter(header string, now time.Time) (delay time.Duration, ok bool) {
	if header != "" && strings.Trim(header, "0123456789") == "" {
		seconds, _ := strconv.ParseUint(header, 10, 32) //nolint:errcheck // too many digits give the largest value
		delay = time.Duration(seconds) * time.Second
	} else if date, err := http.ParseTime(header); err == nil {
		delay = date.Sub(now)
	} else {
		return 0, false
	}
	return min(max(delay, time.Second), maxRetryAfter), true
}
