package conformance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"queend/test/harness"
)

// httpClient follows no redirects and uses no compression, so tests see the raw responses.
var httpClient = &http.Client{
	Transport:     newPathTransport(),
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	Timeout:       70 * time.Second,
}

// env is a test together with the broker it uses.
type env struct {
	*testing.T
	base    string
	headers []string // name, value, name, value ...
}

// newEnv binds a test to a broker.
func newEnv(t *testing.T, base string) *env { return &env{T: t, base: base} }

// shared starts a parallel test on the shared broker. also lists further rules that it covers.
func shared(t *testing.T, also ...string) *env {
	t.Helper()
	t.Parallel()
	record(t, also...)
	return newEnv(t, sharedURL)
}

// own starts a test on its own broker.
func own(t *testing.T, vars ...string) (*broker, *env) {
	t.Helper()
	t.Parallel()
	record(t)
	b := startBroker(t, vars...)
	return b, newEnv(t, b.URL)
}

// with returns a copy of e that sends one more header.
func (e *env) with(name, value string) *env {
	return &env{T: e.T, base: e.base, headers: append(append([]string{}, e.headers...), name, value)}
}

// runTag keeps names unique across runs against one broker.
var runTag = fmt.Sprintf("%x", time.Now().UnixMilli()&0xffffff)

// names counts the generated names.
var names atomic.Int64

// name returns a unique name without dots or slashes.
func (e *env) name(kind string) string {
	return fmt.Sprintf("%s-%s-%d", kind, runTag, names.Add(1))
}

// queue returns a unique queue name.
func (e *env) queue() string { return e.name("q") }

// reply is a complete HTTP response.
type reply struct {
	t      testing.TB
	what   string // the request, for messages
	status int
	header http.Header
	body   []byte
}

// pending is a request in flight.
type pending struct {
	e      *env
	what   string
	begun  time.Time
	cancel context.CancelFunc
	result chan outcomeOf
}

// outcomeOf is the response or the error of a request.
type outcomeOf struct {
	reply reply
	err   error
}

// start sends a request without waiting for the response. The path is sent verbatim.
func (e *env) start(method, path, body string) *pending {
	ctx, cancel := context.WithCancel(context.Background())
	p := &pending{e: e, what: method + " " + path, begun: time.Now(), cancel: cancel, result: make(chan outcomeOf, 1)}
	if body != "" {
		p.what += " " + clip(body)
	}
	go func() {
		r, err := exchange(ctx, e, method, path, body)
		r.t, r.what = e.T, p.what
		p.result <- outcomeOf{r, err}
	}()
	return p
}

// exchange performs a request. It returns an error if the response, or a request that succeeded,
// violates the broker's OpenAPI document.
func exchange(ctx context.Context, e *env, method, path, body string) (reply, error) {
	headers := e.headers
	if body != "" {
		headers = append([]string{"Content-Type", "application/json"}, headers...)
	}
	resp, err := harness.Send(ctx, httpClient, method, e.base+path, strings.NewReader(body), headers...)
	if err == nil {
		err = document.check(method, path, body, resp.Status, resp.Header, resp.Body)
	}
	return reply{status: resp.Status, header: resp.Header, body: resp.Body}, err
}

// wait returns the response, which must arrive within the limit.
func (p *pending) wait(limit time.Duration) reply {
	p.e.Helper()
	select {
	case out := <-p.result:
		p.cancel()
		if out.err != nil {
			p.e.Fatalf("%s: %v", p.what, out.err)
		}
		return out.reply
	case <-time.After(limit):
		p.cancel()
		p.e.Fatalf("%s: no answer within %v", p.what, limit)
		return reply{}
	}
}

// drop cancels the request and waits for the client to abandon it.
func (p *pending) drop() {
	p.e.Helper()
	p.cancel()
	out := <-p.result
	if out.err != nil && !errors.Is(out.err, context.Canceled) {
		p.e.Fatalf("%s: %v", p.what, out.err)
	}
}

// stillParked fails the test if the response has already arrived.
func (p *pending) stillParked() {
	p.e.Helper()
	if len(p.result) > 0 {
		p.e.Fatalf("%s was answered early: %s", p.what, (<-p.result).reply.body)
	}
}

// do sends a request and returns the response.
func (e *env) do(method, path, body string) reply {
	e.Helper()
	return e.start(method, path, body).wait(65 * time.Second)
}

// undocumented is do for a request or a response that openapi.json does not describe.
func (e *env) undocumented(method, path, body string) reply {
	e.Helper()
	resp, err := harness.Send(e.Context(), httpClient, method, e.base+path, strings.NewReader(body), e.headers...)
	if err != nil {
		e.Fatal(err)
	}
	what := fmt.Sprintf("%s %s %q", method, path, clip(body))
	return reply{t: e.T, what: what, status: resp.Status, header: resp.Header, body: resp.Body}
}

// get, post and del are do for the three usual methods.
func (e *env) get(path string) reply { e.Helper(); return e.do("GET", path, "") }

func (e *env) post(path, body string) reply { e.Helper(); return e.do("POST", path, body) }

func (e *env) del(path string) reply { e.Helper(); return e.do("DELETE", path, "") }

// seg encodes one path segment.
func seg(s string) string { return url.PathEscape(s) }

// arg encodes one query value.
func arg(s string) string { return url.QueryEscape(s) }

// clip shortens text for messages.
func clip(s string) string {
	if len(s) > 300 {
		return s[:300] + fmt.Sprintf("... (%d bytes)", len(s))
	}
	return s
}

// eventually repeats check until it holds, for at most 15 seconds.
func (e *env) eventually(what string, check func() bool) {
	e.Helper()
	harness.Await(e.T, 15*time.Second, 25*time.Millisecond, what, check)
}

// atLeast fails the test if less than want has passed since begun.
func (e *env) atLeast(begun time.Time, want time.Duration, what string) {
	e.Helper()
	if got := time.Since(begun); got < want {
		e.Errorf("%s after %v, want at least %v", what, got, want)
	}
}

// rawExchange sends bytes on a new connection and reads until the broker closes it.
func rawExchange(e *env, request string) string {
	e.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(e.base, "http://"))
	if err != nil {
		e.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(15 * time.Second)); err != nil {
		e.Fatal(err)
	}
	if _, err := io.WriteString(conn, request); err != nil {
		e.Fatal(err)
	}
	answer, err := io.ReadAll(conn)
	if err != nil {
		e.Fatalf("after %q: %v", answer, err)
	}
	return string(answer)
}

// want checks the status.
func (r reply) want(status int) reply {
	r.t.Helper()
	if r.status != status {
		r.t.Fatalf("%s: status %d, want %d\n%s", r.what, r.status, status, clip(string(r.body)))
	}
	return r
}

// json returns the body and checks that it is valid JSON with that content type.
func (r reply) json() node {
	r.t.Helper()
	if got := r.header.Get("Content-Type"); !strings.HasPrefix(got, "application/json") {
		r.t.Errorf("%s: Content-Type %q, want application/json", r.what, got)
	}
	n := node{t: r.t, path: "body", raw: r.body, of: r.what}
	n.parse()
	return n
}

// obj checks the status and returns the JSON body.
func (r reply) obj(status int) node { r.t.Helper(); return r.want(status).json() }

// arr checks the status and returns the elements of a bare JSON array.
func (r reply) arr(status int) []node { r.t.Helper(); return r.want(status).json().list() }

// empty checks for a 204 without a body.
func (r reply) empty() reply {
	r.t.Helper()
	r.want(http.StatusNoContent)
	if len(r.body) != 0 {
		r.t.Errorf("%s: 204 with body %q", r.what, r.body)
	}
	return r
}

// refuses checks the status and that the error is exactly text.
func (r reply) refuses(status int, text string) node {
	r.t.Helper()
	n := r.obj(status)
	if got := n.str("error"); got != text {
		r.t.Errorf("%s: error %q, want %q", r.what, got, text)
	}
	return n
}
