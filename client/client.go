// Package client is the Go client of queend, for applications and for the commands of
// queend. It knows the routes and the shapes of their responses, and nothing about a
// broker's files.
//
// An application gets a client from [Open]. It defines background jobs as a [Task], and runs
// them with [Client.Work]. [Client.Push] and [Client.Consume] do the same for plain messages,
// with Queen's defaults. [Client.Job] follows either by its id. With [Step], [Sleep], [Event]
// and [Children], a job becomes a workflow that goes on where it has stopped.
package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Client calls one broker. It is safe for concurrent use.
type Client struct {
	urls   *addresses
	token  string
	tenant string
	http   *http.Client
	muxes  []multiplexer // for each of urls
	after  func(time.Duration) <-chan time.Time

	attempts  int  // the limit for one call
	verbatim  bool // see Config
	audit     bool // see Config
	onWarning func(string)

	polls, lookUps places // bound the connections of waits for jobs
}

// New returns a client for the broker at base, such as http://127.0.0.1:6632. token
// may be empty. It is sent with every request and never appears in an error.
//
// New is [Open] with Config.Verbatim, so the client retries a request only when the
// broker asks for it.
func New(base, token string) (*Client, error) {
	return Open(Config{URLs: []string{base}, Token: token, Verbatim: true})
}

// Config holds the settings of [Open]. Only URLs is required.
type Config struct {
	// URLs are addresses of the same broker, such as those of two proxies or of the members
	// of a cluster. The client uses one until it fails, and then the next. Separate brokers
	// share no leases or transaction ids, so they need separate clients.
	URLs []string

	// Token is sent with every request and never appears in an error.
	Token string

	// Attempts limits the attempts of one call. The default is 8, which takes up to
	// about 7 seconds if the broker refuses connections.
	Attempts int

	// HTTPClient makes the requests, and is not modified. Unless it has a Transport, the
	// client uses one that keeps up to 1,024 idle connections to each address. A redirect
	// that would change the method is never followed: it is an [Error] that names the address.
	//
	// A busy client sends its calls over one multiplexed connection instead, unless it has a Jar
	// or a ResponseHeaderTimeout, or its Transport is of another type than [http.Transport].
	HTTPClient *http.Client

	// OnWarning receives each warning of each response, such as that a member of the request
	// is misspelled and was ignored. It runs in the goroutine that made the request, so it
	// must be safe for concurrent use. The default logs each text once with package slog.
	OnWarning func(warning string)

	// Audit is for the tools of operators. The broker then records the client's changes to keys,
	// locks, timers and jobs, and its short pauses of flow keys, in its audit trail. Each costs one more sync.
	Audit bool

	// Verbatim is for tools that must send exactly what their user gave them. The client
	// then generates no transaction ids, accepts the empty queue name, and retries only
	// when the broker asks for it, by default up to 5 attempts. It returns any other
	// failure as it is, without [ErrOutcomeUnknown].
	Verbatim bool
}

// Open returns a client that retries with backoff. It does not connect yet.
//
// Every request is retried if it certainly had no effect: the connection could not be
// made, or the broker asked for a retry. If a request may have been carried out, it is
// retried only if it is a read, a push, a completed ack with a lease, an extension, a
// release, a configure, the scheduling of timers, the progress or the cancel of a job, an
// event, or the acquiring or renewal of a lock with an owner. Any other call then returns
// [ErrOutcomeUnknown].
//
// A URL with the wrong scheme or an untrusted certificate is not retried.
func Open(config Config) (*Client, error) {
	urls, err := parseAddresses(config.URLs)
	if err != nil {
		return nil, err
	}
	if config.Attempts < 0 {
		return nil, errors.New("the number of attempts must not be negative")
	}
	if strings.ContainsFunc(config.Token, unicode.IsControl) {
		return nil, errors.New("the token contains a line break or a control character")
	}
	if config.Verbatim {
		config.Attempts = cmp.Or(config.Attempts, maxTries)
	}
	if config.OnWarning == nil {
		config.OnWarning = logEachOnce()
	}
	return &Client{
		urls: urls, token: config.Token, http: cmp.Or(config.HTTPClient, &http.Client{}),
		after: time.After, attempts: cmp.Or(config.Attempts, 8), verbatim: config.Verbatim, onWarning: config.OnWarning,
		audit: config.Audit, polls: make(places, maxPolls), lookUps: make(places, maxLookUps),
		muxes: make([]multiplexer, len(urls.all)),
	}, nil
}

// WithTenant returns a client whose requests are made for a tenant, a UUID.
func (c *Client) WithTenant(tenant string) *Client {
	other := *c
	other.tenant, other.muxes = tenant, make([]multiplexer, len(c.muxes))
	return &other
}

// Error is an error response of the broker. It also describes a rejected ack, a lost
// lease or a rolled-back transaction, for which Status is 200. Use errors.As to read it,
// or errors.Is to compare it with the Err variables of this package.
type Error struct {
	Status int
	Code   string
	Text   string
	Reason string // a finer code, which the key-value, lock and timer routes give

	// Foreign means that the response is not the broker's own, whose errors have the header X-Queen-Code, but for
	// example a proxy's. It then says nothing about the request, so its 404 does not match [ErrNotFound].
	Foreign bool
}

func (e *Error) Error() string {
	if e.Code == "" {
		return fmt.Sprintf("%s (%d)", e.Text, e.Status)
	}
	return fmt.Sprintf("%s (%d %s)", e.Text, e.Status, e.Code)
}

// maxTries is the default number of attempts of a verbatim client.
const maxTries = 5

// Call makes a request and returns the response body, which is empty for 204. body is
// sent as JSON unless it is nil. After a 429, or while the broker is starting or its
// cluster has no leader, the request is retried as Retry-After says. Unless the client is
// verbatim, it also retries after a failure to connect, and after any network failure of a
// GET that is not a pop.
func (c *Client) Call(ctx context.Context, method, path string, query url.Values, body any) ([]byte, error) {
	reply, err := c.call(ctx, method, path, query, body)
	return reply.body, err
}

// response is a response that has been read.
type response struct {
	header http.Header
	body   []byte
	status int
}

// decode unmarshals the body into out. An empty body leaves out unchanged.
func (r response) decode(method, path string, out any) error {
	if len(r.body) == 0 || decodeUsual(r.body, out) {
		return nil
	}
	if err := json.Unmarshal(r.body, out); err != nil {
		return fmt.Errorf("%s %s: the answer is not what was expected: %w", method, showPath(path), err)
	}
	return nil
}

func (c *Client) call(ctx context.Context, method, path string, query url.Values, body any) (response, error) {
	isRead := method == http.MethodGet && !strings.HasPrefix(path, api("pop")) && !strings.HasPrefix(path, api("ephemeral", "pop"))
	return c.send(ctx, isRead, method, path, query, body)
}

// send makes a request with retries. repeatable says that carrying the request out twice
// has the same effect as carrying it out once.
func (c *Client) send(ctx context.Context, repeatable bool, method, path string, query url.Values, body any) (response, error) {
	var data []byte
	if body != nil {
		var err error
		if data, err = encode(body); err != nil {
			return response{}, err
		}
	}
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	if c.verbatim {
		return c.retryIfAsked(ctx, method, path, data)
	}
	return c.retry(ctx, repeatable, method, path, data)
}

// Get makes a GET request like Call and decodes the response into out.
func (c *Client) Get(ctx context.Context, path string, query url.Values, out any) error {
	return c.decode(ctx, http.MethodGet, path, query, nil, out)
}

// Post makes a POST request like Call and decodes the response into out.
func (c *Client) Post(ctx context.Context, path string, body, out any) error {
	return c.decode(ctx, http.MethodPost, path, nil, body, out)
}

func (c *Client) decode(ctx context.Context, method, path string, query url.Values, body, out any) error {
	reply, err := c.call(ctx, method, path, query, body)
	if err != nil {
		return err
	}
	return reply.decode(method, path, out)
}

// exchange is send that decodes the response into out.
func (c *Client) exchange(ctx context.Context, repeatable bool, method, path string, body, out any) error {
	reply, err := c.send(ctx, repeatable, method, path, nil, body)
	if err != nil {
		return err
	}
	return reply.decode(method, path, out)
}

// get is Get that returns the response as a T.
func get[T any](ctx context.Context, c *Client, path string, query url.Values) (out T, err error) {
	err = c.Get(ctx, path, query, &out)
	return out, err
}

// post is exchange for a POST request. It returns the response as a T.
func post[T any](ctx context.Context, c *Client, repeatable bool, path string, body any) (out T, err error) {
	err = c.exchange(ctx, repeatable, http.MethodPost, path, body, &out)
	return out, err
}

// plain makes a plain request, and reads its response.
func (c *Client) plain(req *http.Request, sendOnce bool) (response, error) {
	resp, err := c.do(req, sendOnce)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= 300 {
		err = nil // the status counts even when its body was cut off
	}
	return response{resp.Header, text, resp.StatusCode}, err
}

// outcome returns the error of an attempt that has ended with r, or with unanswered. wait is the delay after which
// the broker asks for a retry, or 0 if it does not.
func (r response) outcome(method, path string, unanswered error) (wait time.Duration, err error) {
	if unanswered != nil {
		return 0, unanswered
	}
	if r.status < 300 {
		return 0, r.checkOrigin(method, path)
	}
	failure := parseError(r)
	// These responses promise that nothing was done. outcome_unknown has Retry-After too, but does not.
	if failure.Status == http.StatusTooManyRequests || failure.Code == "retry" || failure.Code == "no_leader" ||
		failure.Code == codeStorageUnavailable || strings.HasSuffix(failure.Reason, "no_leader") {
		seconds, _ := strconv.Atoi(r.header.Get("Retry-After")) //nolint:errcheck // without a number it waits the least
		wait = time.Duration(min(max(seconds, 1), 5)) * time.Second
	}
	return wait, failure
}

func (c *Client) request(ctx context.Context, base, method, path string, body []byte) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, method, base+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	if c.audit {
		req.Header.Set("X-Queen-Audit", "true")
	} else if strings.HasPrefix(path, "/api/v1/jobs/") { // whose changes are recorded by default
		req.Header.Set("X-Queen-Audit", "false")
	}
	if c.tenant != "" {
		req.Header.Set("X-Queen-Tenant", c.tenant)
	}
	return req, nil
}

// Stream makes a POST request with a JSON body and passes the response body to take as
// it arrives. It does not retry.
func (c *Client) Stream(ctx context.Context, path string, body any, take func(io.Reader) error) error {
	sent, err := encode(body)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	req, err := c.request(ctx, c.urls.current(), http.MethodPost, path, sent)
	if err != nil {
		return err
	}
	resp, err := c.do(req, false)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 300 {
		text, err := io.ReadAll(resp.Body)
		return errors.Join(parseError(response{resp.Header, text, resp.StatusCode}), err)
	}
	if err := take(resp.Body); err != nil {
		return err
	}
	// take may have stopped just before the end, or in a response that goes on for long.
	defer time.AfterFunc(100*time.Millisecond, cancel).Stop()
	discard(resp.Body)
	return nil
}

// parseError decodes the body of an error response. That of a foreign one counts too, because a tool may be talking to
// a Queen server.
func parseError(r response) *Error {
	e := &Error{Status: r.status, Foreign: r.header.Get("X-Queen-Code") == ""}
	var said struct {
		Error, Code, Reason, Detail, Hint string
		RequiredRoles                     []string
	}
	if err := json.Unmarshal(r.body, &said); err == nil {
		e.Text, e.Code = said.Error, said.Code
	}
	if said.Detail != "" && said.Code == "" { // the shape of the key-value, lock and timer routes
		e.Text, e.Code, e.Reason = said.Detail, said.Error, said.Reason
	}
	e.Text = cmp.Or(e.Text, http.StatusText(e.Status))
	if said.Hint != "" {
		e.Text += ": " + said.Hint
	}
	if len(said.RequiredRoles) > 0 {
		e.Text += ": the token needs the role " + strings.Join(said.RequiredRoles, " or ")
	}
	return e
}

// Path joins segments into a URL path. Each is escaped separately, because names may
// contain any character.
func Path(segments ...string) string {
	var b strings.Builder
	for _, s := range segments {
		b.WriteByte('/')
		if s == "." || s == ".." { // a redirect or a proxy would resolve these, and reach another route
			b.WriteString(strings.Repeat("%2E", len(s)))
		} else {
			b.WriteString(url.PathEscape(s))
		}
	}
	return b.String()
}

// showPath returns a path for an error, without its query. A name that [Path] has escaped is quoted instead.
func showPath(target string) string {
	path, _, _ := strings.Cut(target, "?")
	segments := strings.Split(path, "/")
	for i, s := range segments {
		if name, err := url.PathUnescape(s); err == nil && name != s {
			segments[i] = strconv.Quote(name)
		}
	}
	return strings.Join(segments, "/")
}
