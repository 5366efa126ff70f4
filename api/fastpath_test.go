package api

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"gotest.tools/v3/assert"

	"queend/api/internal/transport"
	"queend/internal/auth"
	"queend/internal/platform"
)

// rawConn is a connection that stays open.
type rawConn struct {
	h    *testServer
	conn net.Conn
	from *bufio.Reader
}

func (h *testServer) connect() *rawConn {
	c := h.dial()
	return &rawConn{h, c, bufio.NewReader(c)}
}

// send also renews the connection's deadline, because the test may have worked on other connections since the dial.
func (c *rawConn) send(text string) {
	c.h.t.Helper()
	if err := c.conn.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		c.h.t.Fatal(err)
	}
	if _, err := io.WriteString(c.conn, text); err != nil {
		c.h.t.Fatal(err)
	}
}

// awaitLongPoll returns when one pop is parked on the queue q.
func (h *testServer) awaitLongPoll() {
	h.t.Helper()
	h.until("the poll parks", func() bool {
		return strings.Contains(h.do("GET", "/metrics/prometheus", "").body, `queen_parked_long_polls{queue="q"} 1`)
	})
}

// expect reads a response with the status that has all of these texts.
func (c *rawConn) expect(status int, texts ...string) response {
	c.h.t.Helper()
	got := readResponse(c.h.t, c.from)
	if got.status != status {
		c.h.t.Fatalf("%d %s, want %d", got.status, got.body, status)
	}
	for _, text := range texts {
		if !strings.Contains(got.body, text) {
			c.h.t.Fatalf("%s has no %s", got.body, text)
		}
	}
	return got
}

// awaitGoroutineConns waits until fasthttp has n connections: the others are with the event loop.
func (h *testServer) awaitGoroutineConns(n int32) {
	h.t.Helper()
	if !platform.HasPoller {
		h.t.Skip("this build has no event loop")
	}
	h.until(fmt.Sprintf("fasthttp has %d connections", n), func() bool {
		return h.server.core.HTTP.GetOpenConnectionsCount() == n+h.peerListeners
	})
}

func request11(method, path, body string, headers ...string) string {
	head := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: x\r\n", method, path)
	for _, line := range headers {
		head += line + "\r\n"
	}
	if method == "POST" || body != "" {
		head += fmt.Sprintf("Content-Length: %d\r\n", len(body))
	}
	return head + "\r\n" + body
}

func pushOf(id string, payload int) string {
	return request11("POST", "/api/v1/push", fmt.Sprintf(`{"items":[{"queue":"q","transactionId":%q,"payload":%q}]}`, id, strings.Repeat("x", payload)))
}

// fast returns a connection that the event loop serves.
func (h *testServer) fast() *rawConn {
	h.t.Helper()
	c := h.connect()
	c.send(pushOf("first", 1))
	c.expect(201, `"queued"`)
	h.awaitGoroutineConns(0)
	return c
}

func TestPipelinedResponsesStayInOrderAcrossBothPaths(t *testing.T) {
	h := served(t)
	c := h.fast()
	const n = 100
	var all strings.Builder
	for i := range n {
		size := 10
		if i%10 == 3 {
			size = transport.FastPathBytes // too large for the loop
		}
		all.WriteString(pushOf(fmt.Sprintf("t%d", i), size))
		if i%20 == 7 {
			all.WriteString(request11("GET", "/health", ""))
		}
	}
	go func() { _, _ = io.WriteString(c.conn, all.String()) }() //nolint:errcheck // a failed write shows as a missing response
	for i := range n {
		c.expect(201, `"queued"`, fmt.Sprintf(`"t%d"`, i))
		if i%20 == 7 {
			c.expect(200, `"healthy"`)
		}
	}
}

func TestAConnectionReturnsToTheFastPathAfterAStreakOfSmallRequests(t *testing.T) {
	h := served(t)
	c := h.fast()
	c.send(request11("GET", "/health", ""))
	c.expect(200)
	h.awaitGoroutineConns(1)
	for i := range transport.ReturnStreak + 1 {
		c.send(pushOf(fmt.Sprint("t", i), 1))
		c.expect(201)
	}
	h.awaitGoroutineConns(0)
}

func TestOneExceptionAmongManySmallRequestsCostsNoStreak(t *testing.T) {
	h := served(t)
	c := h.fast()
	for i := range transport.ReturnStreak {
		c.send(pushOf(fmt.Sprint("t", i), 1))
		c.expect(201)
	}
	c.send(request11("GET", "/health", ""))
	c.expect(200)
	h.awaitGoroutineConns(1)
	c.send(pushOf("next", 1))
	c.expect(201)
	h.awaitGoroutineConns(0)
}

func TestARequestInPiecesIsAnsweredOnce(t *testing.T) {
	h := served(t)
	c := h.fast()
	for _, one := range []byte(pushOf("pieces", 10)) {
		c.send(string(one))
	}
	c.expect(201, `"pieces"`)
	if got := h.pop("q", "batch=10"); len(at(t, got, "messages").([]any)) != 2 {
		t.Errorf("%v", got)
	}
}

func TestRequestsThatTheFastPathCannotParseGoToFasthttp(t *testing.T) {
	body := `{"items":[{"queue":"q","transactionId":"other","payload":1}]}`
	for name, text := range map[string]string{
		"chunked":  fmt.Sprintf("POST /api/v1/push HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(body), body),
		"expects":  request11("POST", "/api/v1/push", body, "Expect: 100-continue"),
		"HTTP 1.0": strings.Replace(request11("POST", "/api/v1/push", body), "1.1", "1.0", 1),
		"the last": request11("POST", "/api/v1/push", body, "Connection: close"),
	} {
		t.Run(name, func(t *testing.T) {
			c := served(t).fast()
			c.send(text)
			if name == "expects" {
				if line, err := c.from.ReadString('\n'); err != nil || !strings.Contains(line, "100 Continue") {
					t.Fatal(line, err)
				}
				_, _ = c.from.ReadString('\n') //nolint:errcheck // the next read would fail too
			}
			c.expect(201, `"queued"`, `"other"`)
		})
	}
}

func TestALongPollOnTheLoopGetsWhatIsPushed(t *testing.T) {
	h := served(t)
	c := h.fast()
	h.pop("q", "batch=10&autoAck=true")
	c.send(request11("GET", "/api/v1/pop/queue/q?wait=true&timeout=9000&autoAck=true", "") + pushOf("behind", 1))
	h.awaitLongPoll()
	h.push("q", "awaited")
	c.expect(200, `"awaited"`)
	c.expect(201, `"behind"`)
}

func TestShutdownEndsLongPollsOnTheFastPath(t *testing.T) {
	h := served(t)
	c := h.fast()
	h.pop("q", "batch=10&autoAck=true")
	c.send(request11("GET", "/api/v1/pop/queue/q?wait=true&timeout=60000", ""))
	h.awaitLongPoll()
	if err := h.shutdown(); err != nil {
		t.Error(err)
	}
	if got := readResponse(t, c.from); !got.close {
		t.Errorf("%d %v: the client is not told that this was the last answer", got.status, got.header)
	}
	if _, err := c.from.ReadByte(); err != io.EOF {
		t.Errorf("%v, want the end", err)
	}
}

// expiringToken returns a policy with the given clock, and a header line that it accepts for an hour.
func expiringToken(t *testing.T, now func() time.Time) (policy *Auth, line string) {
	t.Helper()
	secret := strings.Repeat("s", 32)
	tokens, err := auth.New(auth.Config{Secret: secret, Now: now})
	assert.NilError(t, err)
	claims := jwt.MapClaims{"sub": "shop", "role": "admin", "exp": now().Add(time.Hour).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(secret))
	assert.NilError(t, err)
	return &Auth{Tokens: tokens}, "Authorization: Bearer " + token
}

func TestARepeatedHeadIsANewRequest(t *testing.T) {
	var passed atomic.Int64
	tokens, token := expiringToken(t, func() time.Time { return time.Now().Add(time.Duration(passed.Load())) })
	c := served(t, func(c *Config) { c.Auth, c.MaxBodyBytes = tokens, 500 }).connect()
	c.moveToLoop()
	push := func(size, status int) string {
		t.Helper()
		c.send(request11("POST", "/api/v1/push", `{"items":[{"queue":"q","payload":"`+strings.Repeat("x", size)+`"}]}`, token))
		return c.expect(status).header.Get("X-Request-Id")
	}
	if first, second := push(200, 201), push(100, 201); first == second {
		t.Errorf("both requests have the id %q", first)
	}
	passed.Store(int64(2 * time.Hour))
	push(100, 401)
	push(600, 413)
}

func TestALongPollCanBeRepeatedAfterItWasParked(t *testing.T) {
	c := served(t).fast()
	for range 3 {
		c.send(request11("GET", "/api/v1/pop/queue/empty?wait=true&timeout=5", "", "X-Request-Id: mine"))
		assert.Equal(t, c.expect(204).header.Get("X-Request-Id"), "mine")
	}
}
