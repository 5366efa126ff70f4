package api

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"queend/internal/auth"
)

const firefox = "User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0|Accept-Language: en"

// browse sends a request whose headers are separated by |, and checks the code of the
// 403 that it gets; "" for any other response.
func (c *rawConn) browse(line, host, headers, code string) response {
	c.h.t.Helper()
	method, path, _ := strings.Cut(line, " ")
	body := map[string]string{"POST": `{"items":[]}`}[method]
	c.send(strings.Replace(request11(method, path, body, strings.Split(headers, "|")...), "Host: x", "Host: "+host, 1))
	got := readResponse(c.h.t, c.from)
	if refused := got.status == 403; refused != (code != "") || !strings.Contains(got.body, code) {
		c.h.t.Errorf("%s to %s with %s: %d %s, want %q", line, host, headers, got.status, got.body, code)
	}
	return got
}

func allowOrigins(t *testing.T, list string) func(*Config) {
	t.Helper()
	origins, err := ParseOrigins(list)
	if err != nil {
		t.Fatal(err)
	}
	return func(c *Config) { c.Origins = origins }
}

const (
	pushLine = "POST /api/v1/push"
	popLine  = "GET /api/v1/pop/queue/q"
	listLine = "GET /api/v1/dlq"
)

func TestPagesOfOtherSitesAreRefused(t *testing.T) {
	onBothPaths(t, asItIs, func(t *testing.T, _ *testServer, c *rawConn) {
		f := func(line, headers string) { t.Helper(); c.browse(line, "10.0.0.1:6632", headers, "cross_site") }
		f(pushLine, "Origin: http://other.test")
		f(pushLine, "Origin: null")
		f(pushLine, "Origin: http://10.0.0.1:3000")
		f(pushLine, "Origin: http://10.0.0.1:6632|Sec-Fetch-Site: cross-site")
		f(popLine, "Sec-Fetch-Site: cross-site")
		f(popLine, "Sec-Fetch-Site: same-site")
		f(popLine, "Sec-Fetch-Site: cross-site|Sec-Fetch-Mode: navigate")
		f(popLine, firefox+"|Referer: http://other.test/")                // <img> over plain HTTP
		f(popLine, firefox)                                               // and with no-referrer
		f(popLine, "User-Agent: Mozilla/5.0 (X11)|Accept-Language:")      // a page can empty it, but not remove it
		f(popLine, firefox+"|Sec-Fetch-Site: none|Sec-Purpose: prefetch") // speculation rules
		f(popLine, firefox+"|Sec-Fetch-Site: none|Referer: http://other.test/")
		f(listLine, "Sec-Fetch-Site: cross-site")
		f("GET /metrics", "Origin: http://other.test")
		f("OPTIONS /api/v1/push", "Origin: http://other.test|Access-Control-Request-Method: POST")
	})
}

func TestOwnPagesProgramsAndProxiesAreServed(t *testing.T) {
	onBothPaths(t, asItIs, func(t *testing.T, h *testServer, c *rawConn) {
		f := func(line, host, headers string) { t.Helper(); c.browse(line, host, headers, "") }
		f(popLine, "queue.test", "User-Agent: node|Sec-Fetch-Mode: cors|Accept-Language: *")
		f(popLine, "queue.test", "User-Agent: Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1")
		f(pushLine, "queue.test", "X-Forwarded-For: 10.0.0.2")
		f(popLine, "10.0.0.1", "User-Agent: Mozilla/5.0")
		for _, host := range []string{"localhost:6632", "LOCALHOST", "a.localhost", "10.0.0.1:6632", "[::1]:6632", h.server.core.Hostname} {
			f(pushLine, host, firefox+"|Origin: http://"+host)
			f(popLine, host, firefox+"|Referer: http://"+host+"/console")
			f(popLine, host, firefox+"|Sec-Fetch-Site: same-origin")
		}
		f(popLine, "localhost", firefox+"|Sec-Fetch-Site: none")
		f(pushLine, "queue.test", firefox+"|Origin: https://queue.test|Sec-Fetch-Site: same-origin")
		f(pushLine, "127.0.0.1:6632", firefox+"|Origin: http://queue.test|X-Forwarded-Host: queue.test")
		f(popLine, "queue.test", firefox+"|Sec-Fetch-Site: same-origin|X-Forwarded-For: 10.0.0.2")
		f(listLine, "queue.test", firefox+"|Via: 1.1 proxy")
		f(listLine, "10.0.0.1", firefox)
		f("GET /health", "localhost", firefox+"|Sec-Fetch-Site: cross-site|Sec-Fetch-Mode: navigate")
	})
}

func TestABrowserUnderAForeignNameIsRefused(t *testing.T) {
	onBothPathsOver(t, nil, asItIs, func(t *testing.T, _ *testServer, c *rawConn) {
		f := func(line, host, headers string) { t.Helper(); c.browse(line, host, headers, "foreign_host") }
		f(pushLine, "other.test:6632", "Origin: http://other.test:6632")
		f(pushLine, "other.test", "Origin: http://other.test|X-Forwarded-For: 10.0.0.2|X-Forwarded-Proto: https")
		f(popLine, "other.test", "Sec-Fetch-Site: same-origin")
		f(listLine, "other.test", firefox+"|X-Forwarded-For: 10.0.0.2")
		f(listLine, "localhost.other.test", firefox)
		f("GET /metrics", "127.0.0.1.other.test", firefox)
	})
}

func TestListedOriginsMayReadEveryResponse(t *testing.T) {
	onBothPaths(t, allowOrigins(t, "HTTPS://App.test:443/, http://queue.test:6632"), func(t *testing.T, _ *testServer, c *rawConn) {
		const from = "Origin: https://app.test|Sec-Fetch-Site: cross-site"
		for _, line := range []string{pushLine, popLine, popLine + "?batch=x", "GET /nowhere"} {
			got := c.browse(line, "broker.test", from, "").header
			if got.Get("Access-Control-Allow-Origin") != "https://app.test" || got.Get("Access-Control-Expose-Headers") != "*" || got.Get("Vary") != "Origin" {
				t.Errorf("%s: %v", line, got)
			}
		}
		got := c.browse("OPTIONS /api/v1/dlq", "broker.test", from+"|Access-Control-Request-Method: DELETE|Access-Control-Request-Headers: authorization", "")
		if got.status != 204 || got.header.Get("Access-Control-Allow-Origin") != "https://app.test" ||
			!strings.Contains(got.header.Get("Access-Control-Allow-Methods"), "DELETE") || got.header.Get("Access-Control-Allow-Headers") != "authorization" {
			t.Errorf("%+v", got)
		}
		c.browse(listLine, "queue.test:6632", firefox, "")
		for _, origin := range []string{"http://app.test", "https://app.test.other.test", "https://app.test:8443"} {
			if got := c.browse(pushLine, "localhost", "Origin: "+origin, "cross_site"); got.header.Get("Access-Control-Allow-Origin") != "" {
				t.Errorf("%s: %v", origin, got.header)
			}
		}
	})
}

func TestWithTokensTheTokenDecidesAndAPreflightNeedsNone(t *testing.T) {
	tokens, err := auth.New(auth.Config{Secret: "s3cret", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	h := served(t, allowOrigins(t, "https://app.test"), func(c *Config) { c.Auth = &Auth{Tokens: tokens, SkipPaths: []string{"/api/v1/push"}} })
	c := h.connect()
	bearer := "|Authorization: " + signedToken(t, jwt.MapClaims{"role": "admin"})
	f := func(line, headers string, status int) {
		t.Helper()
		if got := c.browse(line, "queue.test", headers, map[int]string{403: "cross_site"}[status]); got.status != status {
			t.Errorf("%s with %s: %d, want %d", line, headers, got.status, status)
		}
	}
	f("OPTIONS /api/v1/dlq", "Origin: https://app.test|Access-Control-Request-Method: GET", 204)
	f(listLine, "Origin: https://app.test", 401)
	f(listLine, "Origin: https://other.test"+bearer, 200)
	f(listLine, "Origin: https://other.test|Authorization: nonsense", 401)
	f(listLine, "Origin: https://other.test", 403)
	f(pushLine, "Origin: https://other.test|Authorization: unchecked", 403)
	f("GET /health", firefox, 200)
}

func TestPopsAreNeverCached(t *testing.T) {
	onBothPaths(t, asItIs, func(t *testing.T, h *testServer, c *rawConn) {
		h.push("q", "a")
		for _, path := range []string{
			"pop/queue/q", "pop/queue/q", "pop/queue/q/partition/p", "pop?namespace=n", "pop?batch=x", "pop/queue/q?wait=true&timeout=1",
			"ephemeral/pop?queue=q", "ephemeral/pop?queue=q&wait=true&timeout=1",
		} {
			c.send(request11("GET", "/api/v1/"+path, ""))
			if got := readResponse(t, c.from); got.header.Get("Cache-Control") != "no-store" {
				t.Errorf("%s: %d %v", path, got.status, got.header)
			}
		}
	})
}
