package api

import (
	"strings"
	"testing"
)

func TestTheConsoleIsServedWithoutATokenOrABroker(t *testing.T) {
	h := guarded(t)
	got := h.do("GET", "/", "")
	if got.status != 200 || !strings.Contains(got.body, "<title>") || !strings.HasPrefix(got.header.Get("Content-Security-Policy"), "default-src 'none';") ||
		got.header.Get("X-Content-Type-Options") != "nosniff" || got.header.Get("Referrer-Policy") != "no-referrer" {
		t.Errorf("%+v", got)
	}
	if again := h.do("GET", "/", "", "If-None-Match", got.header.Get("ETag")); again.status != 304 {
		t.Errorf("%+v", again)
	}
	expectError(t, h.do("GET", "/assets/missing.js", ""), 404, "no_such_route")
}

func TestTheConsoleCanBeTurnedOff(t *testing.T) {
	expectError(t, serveWithout(t, func(c *Config) { c.NoConsole = true }).do("GET", "/", ""), 404, "no_such_route")
}

// The console sends no Referer. Over plain HTTP, browsers send no Sec-Fetch-Site either.
func TestTheRequestsOfTheConsolePassTheGuardBehindProxies(t *testing.T) {
	onBothPaths(t, asItIs, func(t *testing.T, _ *testServer, c *rawConn) {
		f := func(origin, host, added string) {
			t.Helper()
			headers := firefox + added
			if strings.HasPrefix(origin, "https:") {
				headers += "|Sec-Fetch-Site: same-origin"
			}
			c.browse("GET /", host, strings.Replace(headers, "same-origin", "none", 1), "")
			c.browse("GET /api/v1/backlog", host, headers, "")
			c.browse("GET /api/v1/system/settings", host, headers, "")
			c.browse(pushLine, host, headers+"|Origin: "+origin, "")
		}
		f("http://10.0.0.1:6632", "10.0.0.1:6632", "")
		f("https://queue.test", "127.0.0.1:6632", "")
		f("https://queue.test", "queue.test", "|X-Forwarded-Proto: https")
		f("https://queue.test", "upstream:6632", "|X-Forwarded-For: 10.0.0.2")
		f("http://queue.test:8080", "127.0.0.1:6632", "|X-Forwarded-Host: queue.test:8080")
		f("http://queue.test:8080", "queue.test:8080", "|Via: 1.1 proxy")
	})
}
