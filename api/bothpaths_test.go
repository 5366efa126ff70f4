package api

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"queend/api/internal/data"
	"queend/api/internal/httpx"
	"queend/api/internal/transport"
)

// The tests of this file send the same bytes to a goroutine of fasthttp and to the
// event loop, and expect the same of both.

// onBothPaths runs a test with a new connection, which a goroutine serves, and with one
// that the event loop has, each with and without TLS.
func onBothPaths(t *testing.T, change func(*Config), test func(t *testing.T, h *testServer, c *rawConn)) {
	t.Helper()
	onBothPathsOver(t, nil, change, test)
	t.Run("TLS", func(t *testing.T) { onBothPathsOver(t, mutualTLS(), change, test) })
}

func onBothPathsOver(t *testing.T, secure *tls.Config, change func(*Config), test func(*testing.T, *testServer, *rawConn)) {
	t.Helper()
	for _, path := range []string{"goroutine", "loop"} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			h := servedOver(t, secure, change)
			c := h.connect()
			if path == "loop" {
				c.moveToLoop()
			}
			test(t, h, c)
		})
	}
}

func asItIs(*Config) {}

// moveToLoop sends a pop that is refused and changes nothing, after which the event
// loop has the connection.
func (c *rawConn) moveToLoop() {
	c.h.t.Helper()
	c.send(request11("GET", "/api/v1/pop?batch=x", ""))
	readResponse(c.h.t, c.from)
	c.h.awaitGoroutineConns(0)
}

// halfClose ends the sending side of the socket. It sends no alert of TLS, because requests that
// arrive together with one leave the loop.
func halfClose(c net.Conn) error {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return c.(*net.TCPConn).CloseWrite()
}

const shortRead = 600 * time.Millisecond

func readsTimeOutSoon(c *Config) { c.readTimeout = shortRead }

// trickle sends a byte now and then, until the connection is closed.
func (c *rawConn) trickle() {
	go func() {
		for range time.Tick(shortRead / 20) {
			if _, err := io.WriteString(c.conn, "a"); err != nil {
				return
			}
		}
	}()
}

func TestATrickleKeepsNeitherAChargedNorARejectedUploadAlive(t *testing.T) {
	t.Parallel()
	h := summing(t, Config{readTimeout: shortRead})
	charged, refused := h.connect(), h.connect()
	charged.send(announced(1<<20) + noise(2*transport.SmallBody))
	charged.trickle()
	refused.send(announced(1<<20, "Content-Encoding: br"))
	refused.trickle()
	charged.expect(408)
	if got := refused.expect(415); !got.close {
		t.Error("the connection stays open")
	}
}

func TestAHeadThatTricklesTimesOut(t *testing.T) {
	t.Parallel()
	onBothPaths(t, readsTimeOutSoon, func(t *testing.T, _ *testServer, c *rawConn) {
		c.send("GET /api/v1/pop/queue/q HTTP/1.1\r\nHost: x\r\nX-Slow: ")
		c.trickle()
		c.expect(408)
	})
}

func TestABodyThatStopsTimesOut(t *testing.T) {
	t.Parallel()
	onBothPaths(t, readsTimeOutSoon, func(t *testing.T, h *testServer, c *rawConn) {
		push := pushOf("a", 100)
		c.send(push[:len(push)-1])
		if got := c.expect(408); !got.close {
			t.Error("the connection stays open")
		}
	})
}

func TestABodyThatArrivesSteadilyMayTakeLongerThanTheTimeOut(t *testing.T) {
	t.Parallel()
	onBothPaths(t, readsTimeOutSoon, func(t *testing.T, _ *testServer, c *rawConn) {
		const slow = 30
		push := pushOf("a", 100)
		c.send(push[:len(push)-slow])
		for _, one := range push[len(push)-slow:] {
			time.Sleep(2 * shortRead / slow)
			c.send(string(one))
		}
		c.expect(201)
	})
}

func TestALongPollAfterALargeResponseIsServed(t *testing.T) {
	onBothPaths(t, asItIs, func(t *testing.T, h *testServer, c *rawConn) {
		h.ask(201, "POST", "/api/v1/push", `{"items":[{"queue":"large","payload":"`+strings.Repeat("x", 12<<20)+`"}]}`)
		c.send(request11("GET", "/api/v1/pop/queue/large", "") + request11("GET", "/api/v1/pop/queue/q?wait=true&timeout=9000", "") +
			request11("GET", "/health", ""))
		c.expect(200, `"large"`)
		h.awaitLongPoll()
		h.push("q", "awaited")
		c.expect(200, `"awaited"`)
		c.expect(200, `"healthy"`)
	})
}

func TestPipelinedRequestsMayExceedTheReadBuffer(t *testing.T) {
	onBothPaths(t, asItIs, func(_ *testing.T, _ *testServer, c *rawConn) {
		const n = 100
		var all strings.Builder
		for i := range n {
			all.WriteString(pushOf(fmt.Sprint("t", i), 20<<10))
		}
		c.send(all.String())
		for i := range n {
			c.expect(201, `"queued"`, fmt.Sprintf(`"t%d"`, i))
		}
	})
}

func TestALongPollWhoseClientHasClosedTakesNoMessage(t *testing.T) {
	onBothPaths(t, asItIs, func(t *testing.T, h *testServer, c *rawConn) {
		c.send(request11("GET", "/api/v1/pop/queue/q?wait=true&timeout=60000&autoAck=true", ""))
		h.awaitLongPoll()
		if err := c.conn.Close(); err != nil {
			t.Fatal(err)
		}
		h.until("the poll ends", func() bool {
			return !strings.Contains(h.do("GET", "/metrics/prometheus", "").body, `queen_parked_long_polls{queue="q"} 1`)
		})
		h.push("q", "kept")
		is(t, at(t, h.pop("q", ""), "messages", 0), "transactionId", "kept")
	})
}

func TestAClientThatClosesItsSideDuringALongPollGetsAllAnswers(t *testing.T) {
	onBothPaths(t, asItIs, func(t *testing.T, h *testServer, c *rawConn) {
		c.send(request11("GET", "/api/v1/pop/queue/q?wait=true&timeout=60000", "") + pushOf("behind", 1))
		h.awaitLongPoll()
		c.closeWrite()
		if got := c.expect(204); got.header.Get(data.EmptyHeader) == "" {
			t.Errorf("%v", got.header)
		}
		c.expect(201, `"behind"`)
	})
}

func TestAShutdownAnswersARequestThatHasBegun(t *testing.T) {
	onBothPaths(t, asItIs, func(t *testing.T, h *testServer, c *rawConn) {
		push := pushOf("begun", 1)
		c.send(push[:len(push)-1])
		other := h.connect() // the loop responds to it only after it has read the bytes above
		for range 3 {
			other.send(pushOf("other", 1))
			other.expect(201)
		}
		ended := make(chan error, 1)
		go func() { ended <- h.shutdown() }()
		if _, err := other.from.ReadByte(); err != io.EOF {
			t.Fatalf("an idle connection gets %v", err)
		}
		c.send(push[len(push)-1:])
		if got := c.expect(201, `"begun"`); !got.close {
			t.Error("the client is not told that this was the last answer")
		}
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// opaqueListener hides that its connections are sockets, so that none of
// them moves to the event loop.
type opaqueListener struct{ net.Listener }

type opaqueConn struct{ *net.TCPConn }

func (l opaqueListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if tcp, ok := c.(*net.TCPConn); ok {
		return opaqueConn{tcp}, nil
	}
	return c, err
}

// pathUnderTest is a broker that is reached by one of the two paths only.
type pathUnderTest struct {
	*fuzzServer
	loop        bool
	tls         *tls.Config // nil for plain HTTP
	addr        string
	connections int
}

// listen starts the server, which must be new.
func (p *pathUnderTest) listen() {
	origins, err := httpx.ParseOrigins("http://app.test")
	p.must(err)
	p.server.core.Origins = origins
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	p.must(err)
	p.addr = ln.Addr().String()
	if !p.loop {
		ln = opaqueListener{ln}
	}
	server := p.server
	go func() { p.must(server.ServeTLS(ln, p.tls)) }()
}

// varying matches the parts of a response that differ between two brokers with the same requests.
var varying = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|"(usedPct|freeBytes)":[0-9.]+|(Date|X-Request-Id): [^\r]*`)

// transcript sends text in two pieces, closes the sending side, and returns all that
// comes back. A run of P in the text stands for the id of a partition.
func (p *pathUnderTest) transcript(t *testing.T, text string, cut int) string {
	if p.connections++; p.connections%500 == 0 {
		p.tearDown()
		p.build()
		p.listen()
	}
	h := &testServer{t: t, server: p.server, addr: p.addr, tls: p.tls}
	c := h.connect()
	if p.loop {
		c.moveToLoop()
	}
	text = strings.ReplaceAll(text, strings.Repeat("P", len(p.pid)), p.pid)
	cut = min(cut, len(text))
	c.send(text[:cut])
	// The server may have refused the first piece and closed; its response says so.
	_, _ = io.WriteString(c.conn, text[cut:]) //nolint:errcheck // see above
	_ = halfClose(c.conn)                     //nolint:errcheck // likewise
	got, err := io.ReadAll(c.from)
	if err != nil {
		t.Skip("the connection was reset over unread bytes, so answers may be lost: ", err)
	}
	h.untilBudgetIsFree()
	return varying.ReplaceAllString(string(got), "...")
}

// unrepeatable matches requests whose responses depend on the process or on timing: a long
// poll races with the end of its connection.
var unrepeatable = regexp.MustCompile(`wait|metrics|status|internal|analytics|shared-state|backlog|%[67]`)

// FuzzBothPaths sends arbitrary bytes to a goroutine and to the event loop, each with a broker that
// has had the same requests so far. The responses must be equal, byte for byte.
func FuzzBothPaths(f *testing.F) { fuzzBothPaths(f, nil) }

func FuzzBothPathsOverTLS(f *testing.F) { fuzzBothPaths(f, mutualTLS()) }

func fuzzBothPaths(f *testing.F, secure *tls.Config) {
	goroutine := &pathUnderTest{fuzzServer: newFuzzServer(f, nil), tls: secure}
	loop := &pathUnderTest{fuzzServer: newFuzzServer(f, nil), tls: secure, loop: true}
	goroutine.listen()
	loop.listen()
	push, pop := pushOf("t", 1), request11("GET", "/api/v1/pop/queue/q?batch=1&autoAck=true", "")
	body := `{"items":[{"queue":"q","payload":1}]}`
	ack := request11("POST", "/api/v1/ack", `{"transactionId":"b","partitionId":"`+strings.Repeat("P", len(loop.pid))+`","consumerGroup":"g","status":"completed"}`)
	for i, text := range []string{
		push, pop, ack, push + pop + ack + pop, pop + request11("GET", "/health", "") + push,
		push + pushOf("u", 9) + push + pushOf("v", 99),
		push[:20], push[:len(push)-1], push + "garbage\r\n", "\r\n\r\n" + push, "\r\n", "\r\nnonsense\n\r\n{",
		"GET /api/v1/pop HTTP/1.1\r\nno colon\r\nHost: x\n\n",
		strings.ReplaceAll(pop, "\r\n", "\n") + push, strings.Replace(pop, "\r\n", "\n", 1),
		strings.Replace(push, "Host: x", "Host: [x", 1), strings.Replace(pop, "Host: x\r\n", "", 1),
		strings.Replace(pop, "/api", "http://y/api", 1), strings.Replace(pop, "GET", "HEAD", 1),
		strings.Replace(pop, "/api", "http:///api", 1), strings.Replace(pop, "/api", "http://user@y/api", 1),
		strings.Replace(pop, "Host: x", "Host: user@x", 1),
		strings.Replace(push, "1.1", "1.0", 1), request11("GET", "/api/v1/pop/queue/%zz", ""),
		request11("GET", "/api/v1/pop/queue/q", "{}", "Content-Length: 2") + push,
		request11("HEAD", "/api/v1/kv/n/k", "") + push,
		request11("POST", "/api/v1/push", ""), "POST /api/v1/ack HTTP/1.1\r\nHost: x\r\n\r\n",
		request11("POST", "/api/v1/push", body, "Expect: 100-Continue"),
		request11("POST", "/api/v1/push", body, "Connection: close"),
		request11("POST", "/api/v1/push", body, "Content-Encoding: gzip"),
		request11("POST", "/api/v1/push", body, "Content-Encoding: br") + pop,
		request11("POST", "/api/v1/push", body, "Origin: http://other.test") + pop,
		request11("POST", "/api/v1/push", body, "Origin: http://app.test", "X-Folded: a\r\n b"),
		"POST /api/v1/push HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n" + chunk(body) + chunk("") + pop,
		request11("GET", "/api/v1/pop/queue/q", "", "X-Long: "+strings.Repeat("a", transport.ReadBufferBytes)),
	} {
		f.Add(text, uint16(0))
		f.Add(text, uint16(len(text)-1-i%len(text)))
	}
	f.Fuzz(func(t *testing.T, text string, cut uint16) {
		if unrepeatable.MatchString(text) {
			return
		}
		var got [2]string
		complete := true
		for i, p := range []*pathUnderTest{goroutine, loop} { // both must get the request, even if one is skipped
			t.Run(fmt.Sprint("loop=", p.loop), func(t *testing.T) {
				defer func() { complete = complete && !t.Skipped() }()
				got[i] = p.transcript(t, text, int(cut))
			})
		}
		if complete && got[0] != got[1] {
			t.Errorf("%q\na goroutine answers\n%q\nthe loop\n%q", text, got[0], got[1])
		}
	})
}

// So many pipelined pushes use up the time of a batch, which the loop then overlaps with the next. They are more than
// one read takes, so a connection has new input while its responses are on their way.
func TestLongBatchesOfSeveralConnectionsAreAnsweredInOrder(t *testing.T) {
	const pipelined = 1500
	for _, secure := range []*tls.Config{nil, mutualTLS()} {
		h := servedOver(t, secure, asItIs)
		var conns []*rawConn
		for range 3 {
			conns = append(conns, h.connect())
			conns[len(conns)-1].moveToLoop()
		}
		var senders sync.WaitGroup
		for n, c := range conns {
			body := fmt.Sprintf(`{"items":[{"queue":"q","partition":"p%d","payload":1}]}`, n)
			senders.Go(func() { c.send(strings.Repeat(request11("POST", "/api/v1/push", body), pipelined)) })
		}
		for i := range pipelined {
			for _, c := range conns {
				c.expect(201, fmt.Sprintf(`"offset":%d}`, i))
			}
		}
		senders.Wait()
	}
}
