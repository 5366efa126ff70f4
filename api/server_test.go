package api

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"queend/api/internal/httpx"
	"queend/api/internal/metrics"
	"queend/api/internal/transport"
	"queend/internal/broker"
)

// testTimeout is how long a test waits for something that should happen at once.
const testTimeout = 10 * time.Second

// testServer is a server on a real socket.
type testServer struct {
	t             *testing.T
	server        *Server
	addr          string
	tls           *tls.Config // of its clients; nil for plain HTTP
	served        chan error
	log           *lockedBuffer
	peerListeners int32 // 1 on a member; fasthttp counts it as a connection
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// route is a route that a test makes up.
type route struct {
	method, pattern string
	level           httpx.Level
	serve           func(r *httpx.Request)
}

func open(t *testing.T, table []route) *testServer {
	t.Helper()
	return openWith(t, Config{MaxBodyBytes: 1000}, table)
}

func openWith(t *testing.T, c Config, madeUp []route) *testServer {
	t.Helper()
	var table httpx.Table
	for _, r := range madeUp {
		table.Add(r.method+" "+r.pattern, r.level, httpx.NoQueues, httpx.Plain(r.serve))
	}
	return openTable(t, c, table)
}

func openTable(t *testing.T, c Config, table httpx.Table) *testServer {
	t.Helper()
	h := &testServer{t: t, served: make(chan error, 1), log: &lockedBuffer{}}
	var err error
	c.Log = slog.New(slog.NewTextHandler(h.log, nil))
	h.server, err = newServer(c, table)
	if err != nil {
		t.Fatal(err)
	}
	ln := listen(t)
	h.addr = ln.Addr().String()
	go func() { h.served <- h.server.Serve(ln) }()
	t.Cleanup(func() { h.shutdown() })
	return h
}

// shutdown stops the server. Every test ends with it, so it also checks the body budgets for leaks.
func (h *testServer) shutdown() error {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	err := h.server.Shutdown(ctx)
	if held := h.server.core.Bodies.Held(); held != 0 {
		h.t.Errorf("%d bytes of the budget of bodies were not released", held)
	}
	return err
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

func (h *testServer) dial() net.Conn {
	h.t.Helper()
	c, err := net.Dial("tcp", h.addr)
	if err != nil {
		h.t.Fatal(err)
	}
	if err := c.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { c.Close() })
	if h.tls != nil {
		return tls.Client(c, h.tls)
	}
	return c
}

type response struct {
	status int
	header http.Header
	body   string
	close  bool
}

// exchange sends text as it is and reads one response.
func (h *testServer) exchange(text string) response {
	h.t.Helper()
	c := h.dial()
	if _, err := io.WriteString(c, text); err != nil {
		h.t.Fatal(err)
	}
	return readResponse(h.t, bufio.NewReader(c))
}

func readResponse(t *testing.T, from *bufio.Reader) response {
	t.Helper()
	resp, err := http.ReadResponse(from, nil)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response{resp.StatusCode, resp.Header, string(body), resp.Close}
}

func (h *testServer) get(path string) response {
	h.t.Helper()
	return h.exchange("GET " + path + " HTTP/1.1\r\nHost: x\r\n\r\n")
}

func expectError(t *testing.T, got response, status int, code string) {
	t.Helper()
	var body struct{ Error, Code string }
	if err := json.Unmarshal([]byte(got.body), &body); err != nil {
		t.Errorf("%q is no JSON: %v", got.body, err)
	}
	if got.status != status || body.Code != code || body.Error == "" || got.header.Get("Content-Type") != "application/json" {
		t.Errorf("%d %v %s, want %d and code %s", got.status, got.header, got.body, status, code)
	}
}

// echo answers with the parameters named.
func echo(names ...string) func(*httpx.Request) {
	return func(r *httpx.Request) {
		values := []string{r.Route.Pattern}
		for _, name := range names {
			values = append(values, r.Param(name))
		}
		r.WriteJSON(200, func(dst []byte) []byte {
			text, _ := json.Marshal(values)
			return append(dst, text...)
		})
	}
}

func TestUnknownRoutesAre404InJSON(t *testing.T) {
	h := open(t, []route{{"GET", "/status", httpx.ReadOnly, echo()}})
	for _, text := range []string{"GET /nowhere", "POST /status", "GET /status/", "GET //status", "GET /", "DELETE /api/v1/x?y=1"} {
		got := h.exchange(text + " HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n")
		expectError(t, got, 404, "no_such_route")
		if got.body != `{"error":"Not Found","code":"no_such_route"}` {
			t.Errorf("%s: %s", text, got.body)
		}
	}
}

func TestNamesInThePathAreData(t *testing.T) {
	h := open(t, []route{
		{"GET", "/api/v1/pop/queue/:queue", httpx.ReadWrite, echo("queue")},
		{"GET", "/api/v1/pop/queue/:queue/partition/:partition", httpx.ReadWrite, echo("queue", "partition")},
	})
	for _, row := range []struct {
		path string
		want []string
	}{
		{"bills.new", []string{"bills.new"}},
		{"a%2Fb", []string{"a/b"}},
		{"a%2fb/partition/c%20d", []string{"a/b", "c d"}},
		{"", []string{""}},
		{"/partition/p", []string{"", "p"}},
		{"a/partition/", []string{"a", ""}},
		{"../partition/.", []string{"..", "."}},
		{"%2e%2e", []string{".."}},
		{"a+b%2B", []string{"a+b+"}},
		{"%2525", []string{"%25"}},
		{"%C3%A9?batch=1", []string{"é"}},
		{"partition/partition/x", []string{"partition", "x"}},
	} {
		got := h.get("/api/v1/pop/queue/" + row.path)
		var values []string
		_ = json.Unmarshal([]byte(got.body), &values)
		if got.status != 200 || fmt.Sprint(values[1:]) != fmt.Sprint(row.want) {
			t.Errorf("%s: %d %s, want %q", row.path, got.status, got.body, row.want)
		}
	}
	for _, path := range []string{"%", "%2", "%zz", "a%00b", "%1f", "%ff", "%c3", "\xff"} {
		expectError(t, h.get("/api/v1/pop/queue/"+path), 400, "bad_request")
	}
}

func TestABodyOverTheLimitIs413InJSON(t *testing.T) {
	h := open(t, []route{{"POST", "/p", httpx.WriteOnly, func(r *httpx.Request) { r.NoContent() }}})
	big := strings.Repeat("x", 200_000)
	for _, text := range []string{
		"Content-Length: 200000\r\n\r\n" + big,
		"Transfer-Encoding: chunked\r\n\r\n30d40\r\n" + big + "\r\n0\r\n\r\n",
		"Expect: 100-continue\r\nContent-Length: 200000\r\n\r\n",
		"Content-Length: 1001\r\n\r\n" + big[:1001],
	} {
		got := h.exchange("POST /p HTTP/1.1\r\nHost: x\r\n" + text)
		expectError(t, got, 413, "too_large")
		if !got.close {
			t.Error("the connection is kept")
		}
	}
	if got := h.exchange("POST /p HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\n" + big[:1000]); got.status != 204 {
		t.Errorf("at the limit: %d %s", got.status, got.body)
	}
}

func TestMalformedRequestsAreAnsweredInJSON(t *testing.T) {
	h := open(t, nil)
	expectError(t, h.exchange("GET / HTTP/1.1\r\nHost: x\r\nA: "+strings.Repeat("a", 20_000)+"\r\n\r\n"), 431, "bad_request")
	expectError(t, h.exchange("\"garbage\"\r\n\r\n"), 400, "bad_request")
	expectError(t, h.exchange("GET / HTTP/1.1\r\nHost: x\r\nContent-Length: x\r\n\r\n"), 400, "bad_request")
}

// F13: a failing request must get a response, and must not stop the server.
func TestAPanicIsA500AndLeavesTheServerAlive(t *testing.T) {
	h := open(t, []route{{"GET", "/panic", httpx.Public, func(r *httpx.Request) {
		r.WriteJSON(200, func(dst []byte) []byte { return append(dst, "half"...) })
		panic("seventeen")
	}}, {"GET", "/fine", httpx.Public, func(r *httpx.Request) { r.NoContent() }}})
	got := h.get("/panic")
	if got.status != 500 || got.body != `{"error":"internal error","code":"internal"}` {
		t.Errorf("%d %s", got.status, got.body)
	}
	if h.get("/fine").status != 204 {
		t.Error("the server is not well")
	}
	if log := h.log.String(); !strings.Contains(log, "seventeen") || !strings.Contains(log, "server_test.go") {
		t.Errorf("the log says %q", log)
	}
}

func TestA204HasNeitherBodyNorLength(t *testing.T) {
	h := open(t, []route{{"GET", "/empty", httpx.Public, func(r *httpx.Request) {
		r.WriteJSON(200, func(dst []byte) []byte { return append(dst, "gone"...) })
		r.NoContent("X-Queen-Empty", "timeout")
	}}})
	c := h.dial()
	_, _ = io.WriteString(c, "GET /empty HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
	text, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	head, body, _ := strings.Cut(string(text), "\r\n\r\n")
	if !strings.HasPrefix(head, "HTTP/1.1 204 ") || body != "" || !strings.Contains(head, "X-Queen-Empty: timeout") {
		t.Errorf("%q", text)
	}
	for _, header := range []string{"content-length", "transfer-encoding", "content-type"} {
		if strings.Contains(strings.ToLower(head), header) {
			t.Errorf("%s in %q", header, head)
		}
	}
}

func TestABodyArrivesAsItIsWhateverItsType(t *testing.T) {
	h := open(t, []route{{"POST", "/p", httpx.WriteOnly, func(r *httpx.Request) {
		body := bytes.Clone(r.Body())
		r.WriteJSON(201, func(dst []byte) []byte { return append(dst, body...) })
	}}})
	for _, kind := range []string{"application/json", "multipart/form-data; boundary=x", "application/x-www-form-urlencoded", ""} {
		got := h.exchange("POST /p HTTP/1.1\r\nHost: x\r\nContent-Type: " + kind + "\r\nContent-Length: 7\r\n\r\n{\"a\":1}")
		if got.status != 201 || got.body != `{"a":1}` {
			t.Errorf("%s: %d %s", kind, got.status, got.body)
		}
	}
}

func TestHEADNeverClaims(t *testing.T) {
	h := open(t, []route{{"GET", "/health", httpx.Public, echo()}, {"GET", "/pop", httpx.ReadWrite, echo()}})
	for path, want := range map[string]string{"/health": "200", "/pop": "404"} {
		c := h.dial()
		_, _ = io.WriteString(c, "HEAD "+path+" HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
		text, _ := io.ReadAll(c)
		if !strings.HasPrefix(string(text), "HTTP/1.1 "+want) {
			t.Errorf("HEAD %s: %q", path, text)
		}
	}
}

// Shutdown may be called before Serve, or while Serve is starting.
func TestServeEndsHoweverEarlyTheShutdownIs(t *testing.T) {
	for i := range 200 {
		s, err := New(Config{})
		if err != nil {
			t.Fatal(err)
		}
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		stop := func() {
			if err := s.Shutdown(t.Context()); err != nil {
				t.Error(err)
			}
		}
		if i > 0 {
			go func() { ended <- s.Serve(ln) }()
		}
		for range i % 7 {
			runtime.Gosched()
		}
		stop()
		if i == 0 {
			ended <- s.Serve(ln)
		}
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		if c, err := net.Dial("tcp", ln.Addr().String()); err == nil {
			c.Close()
			t.Fatal("the port is still open")
		}
	}
}

func TestShutdownLetsParkedRequestsAnswer(t *testing.T) {
	parked := make(chan struct{})
	h := open(t, []route{{"GET", "/park", httpx.ReadWrite, func(r *httpx.Request) {
		close(parked)
		<-r.Ctx.Done()
		r.NoContent()
	}}})
	c := h.dial()
	_, _ = io.WriteString(c, "GET /park HTTP/1.1\r\nHost: x\r\n\r\n")
	<-parked
	if err := h.shutdown(); err != nil {
		t.Fatal(err)
	}
	if got := readResponse(t, bufio.NewReader(c)); got.status != 204 || !got.close {
		t.Errorf("%+v", got)
	}
	if err := <-h.served; err != nil {
		t.Errorf("Serve returned %v", err)
	}
}

func TestAParkedHandlerLearnsThatItsClientHungUp(t *testing.T) {
	parked, left := make(chan bool, 1), make(chan bool, 1)
	h := open(t, []route{{"GET", "/park", httpx.ReadWrite, func(r *httpx.Request) {
		gone, stop := r.WatchHangup()
		defer stop()
		parked <- r.ClientGone()
		<-gone
		left <- r.ClientGone()
	}}})
	c := h.dial()
	_, _ = io.WriteString(c, "GET /park HTTP/1.1\r\nHost: x\r\n\r\n")
	if <-parked {
		t.Error("gone before it hung up")
	}
	c.Close()
	if !<-left {
		t.Error("not gone after it hung up")
	}
}

func TestAConnectionAboveTheLimitGets503InJSON(t *testing.T) {
	inner := listen(t)
	m := metrics.NewRegistry(func() *broker.Broker { return nil }, func() int64 { return 0 }, func() int64 { return 0 })
	l := transport.NewListener(inner, &transport.Slots{Limit: 1}, m.CountRefusedConnection)
	defer l.Close() //nolint:errcheck // test socket
	accepted := make(chan net.Conn)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- c
		}
	}()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() }) //nolint:errcheck // test socket
		return c
	}
	dial()
	first := <-accepted
	got := readResponse(t, bufio.NewReader(dial()))
	expectError(t, got, 503, "retry")
	if got.header.Get("Retry-After") != "1" {
		t.Errorf("%v", got.header)
	}
	first.Close() //nolint:errcheck // test socket
	first.Close() //nolint:errcheck // a second Close must not free another slot
	dial()
	(<-accepted).Close() //nolint:errcheck // test socket
	page, err := m.Scrape(metrics.Viewer{})
	if err != nil {
		t.Fatal(err)
	}
	hasLine(t, strings.Split(string(page), "\n"), `queend_refused_total{operation="connect",reason="retry"} 1`)
}

// The client sends much more than the socket's buffers hold before it reads.
func TestAClientStillSendingReadsItsRefusal(t *testing.T) {
	h := open(t, nil)
	for range 5 {
		c := h.dial()
		const megabytes = 20
		if _, err := io.WriteString(c, "POST /p HTTP/1.1\r\nHost: x\r\nContent-Length: 20971520\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		chunk := strings.Repeat("x", 1<<20)
		for range megabytes {
			if _, err := io.WriteString(c, chunk); err != nil {
				t.Fatal(err)
			}
		}
		expectError(t, readResponse(t, bufio.NewReader(c)), 413, "too_large")
		c.Close() //nolint:errcheck // test socket
	}
}
