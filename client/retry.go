package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// addresses holds the base URLs of a broker and remembers which one is in use.
type addresses struct {
	all      []string
	redacted []string // without passwords
	inUse    atomic.Int64
}

func parseAddresses(bases []string) (*addresses, error) {
	if len(bases) == 0 {
		return nil, errors.New("the URL of a broker is required, such as http://127.0.0.1:6632")
	}
	a := &addresses{}
	for _, base := range bases {
		u, err := url.Parse(base)
		if err != nil {
			return nil, errors.New("the URL of the broker cannot be read; it looks like http://127.0.0.1:6632")
		}
		if u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			return nil, fmt.Errorf("%q is no URL of a broker, such as http://127.0.0.1:6632", u.Redacted())
		}
		if port, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16); err != nil || port == 0 {
			return nil, fmt.Errorf("the URL of the broker has the port %s, which is not between 1 and 65535", u.Port())
		}
		// The path of each request is appended to base, so it would become part of these.
		if strings.ContainsAny(base, "?#") {
			return nil, errors.New("the URL of the broker must not have a query or a fragment")
		}
		a.all = append(a.all, strings.TrimRight(base, "/"))
		a.redacted = append(a.redacted, strings.TrimRight(u.Redacted(), "/"))
	}
	return a, nil
}

func (a *addresses) current() string { return a.all[a.inUse.Load()] }

// leave switches to the address after the one that failed, unless a concurrent call has
// switched already.
func (a *addresses) leave(failed int64) {
	a.inUse.CompareAndSwap(failed, (failed+1)%int64(len(a.all)))
}

// retryIfAsked makes the attempts of a call for a verbatim client.
func (c *Client) retryIfAsked(ctx context.Context, method, path string, body []byte) (response, error) {
	var before error
	for attempt := 1; ; attempt++ {
		address := c.urls.inUse.Load()
		req, err := c.request(ctx, c.urls.all[address], method, path, body)
		if err != nil {
			return response{}, err
		}
		reply, err := c.plain(req, false)
		wait, err := reply.outcome(method, path, err)
		if neverSent(err) {
			c.urls.leave(address) // for the next call
		}
		if err == nil {
			return reply, nil
		}
		if wait == 0 || attempt == c.attempts || !c.sleep(ctx, wait) {
			return response{}, withEarlierFailure(err, before)
		}
		before = err
	}
}

// withEarlierFailure adds the failure of the previous attempt to a timeout, which by itself names no cause. It does not
// wrap that failure, because the last attempt may have been carried out.
func withEarlierFailure(err, before error) error {
	if before == nil || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("%w; previous attempt: %s", err, before.Error())
}

// retry makes the attempts of a call for a client that is not verbatim.
func (c *Client) retry(ctx context.Context, repeatable bool, method, path string, body []byte) (response, error) {
	if err := ctx.Err(); err != nil {
		return response{}, err
	}
	uncertain := false   // an attempt may have been carried out
	var unusable []int64 // the addresses that failed because of their TLS settings
	var before error
	for attempt := 1; ; attempt++ {
		address := c.urls.inUse.Load()
		reply, err := c.multiplexed(ctx, address, method, path, body)
		if reply.status == 0 && err == nil {
			req, invalid := c.request(ctx, c.urls.all[address], method, path, body)
			if invalid != nil {
				return response{}, invalid
			}
			reply, err = c.plain(req, !repeatable && method == http.MethodGet)
		}
		wait, err := reply.outcome(method, path, err)
		if err == nil {
			return reply, nil
		}
		if errors.Is(err, ErrForbidden) { // a worker makes many kinds of calls, of which a token may allow only some
			err = fmt.Errorf("%s %s: %w", method, showPath(path), err)
		}
		mismatch := tlsMismatch(err)
		if ctx.Err() != nil {
			err = withEarlierFailure(err, before)
		}
		if mismatch != "" && !slices.Contains(unusable, address) {
			unusable = append(unusable, address)
		}
		if len(unusable) == len(c.urls.all) {
			err = fmt.Errorf("%w: %s: %w", errUnusableURL, mismatch, err)
		} else if mismatch != "" || worthRepeating(err) {
			if !errors.Is(ctx.Err(), context.Canceled) && !errors.Is(err, ErrOverloaded) {
				c.urls.leave(address)
			}
			uncertain = uncertain || wait == 0 && !neverSent(err)
			if attempt < c.attempts && (repeatable || !uncertain) {
				if c.sleep(ctx, max(wait, backoff(attempt))) {
					before = err
					continue
				}
				err = fmt.Errorf("%w; last attempt: %w", ctx.Err(), err)
			}
		}
		if uncertain {
			err = fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
		}
		return response{}, err
	}
}

// lastingRefusals are the codes of a 503 that has changed nothing, and that a quick retry would get too.
var lastingRefusals = []string{"maintenance", "kv_disabled", "timers_disabled", "ephemeral_disabled", "ephemeral_unavailable"}

// transient reports whether err is a failure of the network or of a proxy, or a response
// of a broker that is starting, overloaded or waiting for its disk.
func transient(err error) bool {
	var failure *Error
	if !errors.As(err, &failure) {
		return !errors.Is(err, errUnusableURL) && !errors.Is(err, ErrBadRequest)
	}
	if failure.Foreign {
		return true
	}
	switch failure.Status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusInternalServerError,
		http.StatusBadGateway, http.StatusGatewayTimeout:
		return true
	case http.StatusServiceUnavailable:
		return !slices.Contains(lastingRefusals, failure.Code)
	}
	return false
}

// worthRepeating is transient without redirects and a proxy's size limit. A worker outlasts these, but the attempts
// of one call would all get the same response.
func worthRepeating(err error) bool {
	failure, isResponse := errors.AsType[*Error](err)
	if isResponse && failure.Status/100 == 3 {
		return false
	}
	return transient(err) && !errors.Is(err, ErrTooLarge)
}

// neverSent reports whether the request failed before it had a usable connection.
func neverSent(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && (op.Op == "dial" || op.Op == "proxyconnect") || tlsMismatch(err) != ""
}

// errUnusableURL marks the error of a call that found a TLS mismatch at every address.
var errUnusableURL = errors.New("unusable URL")

// tlsMismatch explains err if the client and the server disagree about TLS, which waiting
// does not cure. It returns "" for any other error.
func tlsMismatch(err error) string {
	var (
		record      tls.RecordHeaderError
		certificate *tls.CertificateVerificationError
		refusal     *Error
	)
	switch {
	// Conn is set only for the first record of a connection, before any request was sent.
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, &record) && record.Conn != nil:
		return "the server does not use TLS, so use http://"
	case errors.As(err, &certificate):
		return "the server's certificate is not accepted"
	case errors.As(err, &refusal) && refusal.Code == "tls_required":
		return "the server uses TLS"
	}
	return ""
}

// backoff returns the delay after a number of consecutive failures. Its upper limit
// doubles from 100 ms to 2 s, and it is random so that clients do not return together.
func backoff(failures int) time.Duration {
	limit := min(50*time.Millisecond<<min(failures, 6), 2*time.Second)
	return limit/2 + rand.N(limit/2)
}

// sleep waits for d and reports whether ctx is still live.
func (c *Client) sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-c.after(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
