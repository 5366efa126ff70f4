package api

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"queend/api/internal/httpx"
	"queend/api/internal/transport"
	"queend/internal/auth"
)

// until waits for what must happen soon.
func (h *testServer) until(what string, holds func() bool) {
	h.t.Helper()
	eventually(h.t, what, holds)
}

func (h *testServer) untilBudgetIsFree() {
	h.t.Helper()
	h.until("the budget of bodies is back at zero", func() bool { return h.server.core.Bodies.Held() == 0 })
}

// summing starts a server whose route POST /p answers with the size and the checksum of
// the body that its handler sees.
func summing(t *testing.T, c Config) *testServer {
	t.Helper()
	return openWith(t, c, []route{{"POST", "/p", httpx.WriteOnly, func(r *httpx.Request) {
		r.WriteJSON(200, func(dst []byte) []byte { return append(dst, sumOf(string(r.Body()))...) })
	}}})
}

func sumOf(body string) string {
	return fmt.Sprintf("[%d,%d]", len(body), crc32.ChecksumIEEE([]byte(body)))
}

// noise is text of which a wrong byte or a wrong order changes the checksum.
func noise(size int) string {
	random := rand.New(rand.NewPCG(1, 2))
	text := make([]byte, size)
	for i := range text {
		text[i] = 'a' + byte(random.IntN(16))
	}
	return string(text)
}

func announced(length int, headers ...string) string {
	return strings.Join(append([]string{"POST /p HTTP/1.1", "Host: x", fmt.Sprint("Content-Length: ", length)}, headers...), "\r\n") + "\r\n\r\n"
}

const chunkedHead = "POST /p HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"

func chunk(data string) string { return fmt.Sprintf("%x\r\n%s\r\n", len(data), data) }

func compressed(t *testing.T, name, text string) string {
	t.Helper()
	var out bytes.Buffer
	var w io.WriteCloser = gzip.NewWriter(&out)
	if name == "zstd" {
		var err error
		if w, err = zstd.NewWriter(&out); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := io.WriteString(w, text); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func (c *rawConn) closeWrite() {
	c.h.t.Helper()
	if err := halfClose(c.conn); err != nil {
		c.h.t.Fatal(err)
	}
}

func TestBodiesOfEverySizeArriveWholeAndLeaveTheNextRequestAlone(t *testing.T) {
	const most = transport.LargeBody + 1<<20
	h := summing(t, Config{MaxBodyBytes: most})
	c := h.connect()
	all := noise(most)
	for _, size := range []int{1, transport.ReadBufferBytes, transport.SmallBody, transport.SmallBody + 1, 2 * transport.SmallBody, transport.PooledBody + 1, transport.LargeBody + 1, most, 2} {
		body := all[:size]
		c.send(announced(size) + body + announced(1) + "x")
		c.expect(200, sumOf(body))
		c.expect(200, sumOf("x"))
		c.send(chunkedHead + chunk(body) + "0\r\nA: trailer\r\n\r\n" + announced(1) + "y")
		c.expect(200, sumOf(body))
		c.expect(200, sumOf("y"))
		h.untilBudgetIsFree()
	}
}

func TestExpectIsUnderstoodInAnyCaseAndLeaksNothing(t *testing.T) {
	h := summing(t, Config{})
	c := h.connect()
	body := noise(3 * transport.SmallBody)
	for _, value := range []string{"100-continue", "100-Continue", "100-CONTINUE"} {
		c.send(announced(len(body), "Expect: "+value))
		c.expect(100)
		c.send(body)
		c.expect(200, sumOf(body))
		h.untilBudgetIsFree()
	}
	// HTTP/1.0 has no interim responses (RFC 9110, 10.1.1).
	c.send(strings.Replace(announced(len(body), "Expect: 100-continue"), "1.1", "1.0", 1) + body)
	c.expect(200, sumOf(body))
}

func TestABodyIsChargedForWhatHasArrived(t *testing.T) {
	h := summing(t, Config{BodyHold: time.Millisecond})
	for range 8 {
		for _, start := range []string{
			strings.Replace(chunkedHead, "Host", "Expect: 100-continue\r\nHost", 1), announced(64<<20, "Expect: 100-continue"),
		} {
			c := h.connect()
			c.send(start)
			c.expect(100)
			c.send("3ffffff\r\nabc")
		}
	}
	c := h.connect()
	c.send(chunkedHead + chunk("small") + chunk(""))
	c.expect(200, sumOf("small"))
	if held := h.server.core.Bodies.Held(); held != 0 {
		t.Errorf("uploads of a few bytes are charged %d", held)
	}
	large := noise(transport.LargeBody + 1)
	c.send(announced(len(large)) + large)
	c.expect(200, sumOf(large))
}

func TestTheBudgetIsReleasedHoweverAnUploadEnds(t *testing.T) {
	part := noise(3 * transport.SmallBody)
	begun := map[string]string{"length": announced(len(part)+9) + part, "chunks": chunkedHead + chunk(part)}
	for name, row := range map[string]struct {
		start string
		end   func(c *rawConn)
	}{
		"hang-up":           {"length", func(c *rawConn) { _ = c.conn.Close() }}, //nolint:errcheck // the test fails if it stays open
		"cut off":           {"length", func(c *rawConn) { c.closeWrite(); c.expect(400) }},
		"cut off in chunks": {"chunks", func(c *rawConn) { c.closeWrite(); c.expect(400) }},
		"a bad chunk":       {"chunks", func(c *rawConn) { c.send("zz\r\n"); c.expect(400) }},
		"too large":         {"chunks", func(c *rawConn) { c.send(chunk(part)); c.expect(413) }},
	} {
		t.Run(name, func(t *testing.T) {
			h := summing(t, Config{MaxBodyBytes: 4 * transport.SmallBody})
			c := h.connect()
			c.send(begun[row.start])
			h.until("the body is charged", func() bool { return h.server.core.Bodies.Held() >= int64(len(part)) })
			row.end(c)
			h.untilBudgetIsFree()
		})
	}
}

func TestABodyOverTheBudgetIs429(t *testing.T) {
	h := summing(t, Config{BodyHold: time.Millisecond})
	others := &transport.Share{Budget: &h.server.core.Bodies.Other}
	others.Resize(transport.OtherBytes + 1)
	c := h.connect()
	c.send(announced(transport.SmallBody) + noise(transport.SmallBody))
	c.expect(200)
	c.send(announced(2*transport.SmallBody) + noise(2*transport.SmallBody))
	if got := c.expect(429, `"overloaded"`); got.header.Get("Retry-After") == "" || !got.close {
		t.Errorf("%+v", got)
	}
	others.Release()
	h.untilBudgetIsFree()
}

func TestMoreLargeBodiesThanFitAreAllServedInTurn(t *testing.T) {
	body := noise(transport.LargeBody + 1)
	h := summing(t, Config{MaxBodyBytes: len(body)})
	var senders sync.WaitGroup
	var conns []*rawConn
	for range 4 * transport.LargeBodies {
		c := h.connect()
		conns = append(conns, c)
		senders.Go(func() {
			if _, err := io.WriteString(c.conn, announced(len(body))+body); err != nil {
				t.Error(err)
			}
		})
	}
	senders.Wait()
	for _, c := range conns {
		c.expect(200, sumOf(body))
	}
}

func TestARejectedRequestUsesNoBudgetAndKeepsItsConnection(t *testing.T) {
	tokens, err := auth.New(auth.Config{Secret: "s3cret", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	h := served(t, func(c *Config) { c.Auth, c.BodyHold = &Auth{Tokens: tokens}, time.Millisecond })
	others := &transport.Share{Budget: &h.server.core.Bodies.Other}
	others.Resize(transport.OtherBytes + 1)
	defer others.Release()
	c := h.connect()
	c.send(pushOf("a", 1<<20) + request11("GET", "/health", ""))
	c.expect(401)
	c.expect(200)
	c.send(strings.TrimSuffix(request11("POST", "/api/v1/push", "{}", "Expect: 100-continue"), "{}"))
	if got := c.expect(401); !got.close {
		t.Error("the connection stays open, though the body may still come")
	}
}

func TestCompressedBodiesAreInflatedWithinTheLimit(t *testing.T) {
	const most = 1 << 20
	h := summing(t, Config{MaxBodyBytes: most})
	for value, name := range map[string]string{"gzip": "gzip", "X-GZip": "gzip", "zstd": "zstd", "identity, ZSTD": "zstd"} {
		post := func(body string) response {
			return h.exchange(announced(len(body), "Content-Encoding: "+value) + body)
		}
		for _, body := range []string{"{}", noise(most), strings.Repeat("x", most)} {
			if got := post(compressed(t, name, body)); got.status != 200 || got.body != sumOf(body) {
				t.Errorf("%s, %d bytes: %d %s", value, len(body), got.status, got.body)
			}
		}
		if got := post(compressed(t, name, "two ") + compressed(t, name, "frames")); got.body != sumOf("two frames") {
			t.Errorf("%s, two frames: %d %s", value, got.status, got.body)
		}
		expectError(t, post(compressed(t, name, strings.Repeat("x", most+1))), 413, "too_large")
		whole := compressed(t, name, noise(1000))
		for _, bad := range []string{`{"plain":true}`, whole[:len(whole)-3], whole + "behind it", whole[:200] + "!" + whole[201:]} {
			expectError(t, post(bad), 400, "bad_body")
		}
		h.untilBudgetIsFree()
	}
}

func TestAZstdWindowBeyondThatOfHTTPIsRefusedByName(t *testing.T) {
	// A frame with a window of 128 MiB and one raw block, "{}".
	frame := "\x28\xb5\x2f\xfd\x00\x88\x11\x00\x00{}"
	c := summing(t, Config{}).connect()
	c.send(announced(len(frame), "Content-Encoding: zstd") + frame)
	c.expect(400, "window")
}

func TestOtherCodingsAre415(t *testing.T) {
	c := summing(t, Config{}).connect()
	for _, lines := range []string{"br", "deflate", "gzip, gzip", "gzip\r\nContent-Encoding: zstd"} {
		c.send(announced(2, "Content-Encoding: "+lines) + "{}")
		if got := c.expect(415, `"unsupported_encoding"`); got.header.Get("Accept-Encoding") != "gzip, zstd" {
			t.Errorf("%q: %v", lines, got.header)
		}
	}
	c.send(announced(2, "Content-Encoding: identity") + "{}")
	c.expect(200, sumOf("{}"))
}

func TestAClientCannotSendTheHeadersThatCarryTheLength(t *testing.T) {
	h := summing(t, Config{})
	expectError(t, h.exchange(announced(0, transport.LengthHeader+": 5")+"12345"), 400, "bad_request")
}

func TestAHeadThatEndsWithABareLineFeedIsRefused(t *testing.T) {
	h := summing(t, Config{})
	for _, end := range []string{"\n\n", "\r\n\n", "\n\r\n"} {
		c := h.connect()
		c.send("POST /p HTTP/1.1\r\nHost: x\r\nContent-Length: 2" + end + "{}" + announced(0))
		c.expect(400, "CR LF")
	}
	c := h.connect()
	c.send("\r\n\r\n\n" + announced(2) + "{}")
	c.expect(200, sumOf("{}"))
}
