package api

import (
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"queend/internal/auth"
)

// mayReach are the levels of each role.
var mayReach = map[string]string{
	"read-only": "PUB ANY RO", "write-only": "PUB ANY WO", "read-write": "PUB ANY RO WO RW", "admin": "PUB ANY RO WO RW ADM", "none": "PUB ANY",
}

// rolesOfLevel are the roles that a 403 names.
var rolesOfLevel = map[string]string{
	"RO": `"read-only","read-write","admin"`, "WO": `"write-only","read-write","admin"`, "RW": `"read-write","admin"`, "ADM": `"admin"`,
}

func guarded(t *testing.T, skip ...string) *testServer {
	t.Helper()
	tokens, err := auth.New(auth.Config{Secret: "s3cret", Log: slog.New(slog.DiscardHandler), Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	return serveWithout(t, func(c *Config) { c.Auth = &Auth{Tokens: tokens, SkipPaths: skip} })
}

func signedToken(t *testing.T, claims jwt.MapClaims) string {
	t.Helper()
	text, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte("s3cret"))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestEveryRouteAsksForItsRole(t *testing.T) {
	h := guarded(t)
	// These are not routes of the API, but they have a level too.
	requests := map[string]string{
		"GET /api/v1/nowhere": "RW", "PATCH /elsewhere": "RW",
		"GET /internal/anything": "ADM", "POST /internal/a/b": "ADM",
		"GET /": "PUB", "GET /assets/app.js": "PUB", "GET /favicon.ico": "PUB",
	}
	for name, c := range routeCases {
		requests[strings.NewReplacer(":", "", "*", "a/").Replace(name)] = c.level
	}
	for request, level := range requests {
		method, path, _ := strings.Cut(request, " ")
		for role, levels := range mayReach {
			got := h.do(method, path, "{}", "Authorization", "Bearer "+signedToken(t, jwt.MapClaims{"role": role}))
			if refused := got.status == 403; refused == strings.Contains(" "+levels+" ", " "+level+" ") {
				t.Errorf("%s %s as %s: %d %s", method, path, role, got.status, got.body)
			}
			if got.status == 403 && got.body != `{"error":"Insufficient permissions","requiredRoles":[`+rolesOfLevel[level]+`]}` {
				t.Errorf("%s %s: %s", method, path, got.body)
			}
		}
		got := h.do(method, path, "{}")
		if refused := got.status == 401; refused == (level == "PUB") {
			t.Errorf("%s %s without a token: %d %s", method, path, got.status, got.body)
		}
	}
}

func TestSkipPathsNeedNoToken(t *testing.T) {
	h := guarded(t, "/status", "/api/v1/resources/", "/")
	for path, want := range map[string]int{
		"/status": 503, "/status/": 401, "/Status": 401, "/%73tatus": 401, "/status?x=1": 503,
		"/api/v1/resources/queues": 503, "/api/v1/resources": 401, "/api/v1/resources/": 404, "/api/v1/dlq": 401,
		"/api/v1/resources/../dlq": 404, "/api/v1/./resources/queues": 401,
	} {
		got := h.exchange("GET " + path + " HTTP/1.1\r\nHost: x\r\n\r\n")
		// /status is answered without a broker.
		if strings.HasPrefix(path, "/status") && want == 503 {
			want = 200
		}
		if got.status != want {
			t.Errorf("%s: %d %s, want %d", path, got.status, got.body, want)
		}
	}
}

func TestARefusalSaysWhyAndShowsNoToken(t *testing.T) {
	h := guarded(t)
	expired := signedToken(t, jwt.MapClaims{"role": "admin", "exp": 1000})
	for credential, want := range map[string]string{
		"": "Authentication required", "Bearer nonsense": "Bad token header", "Bearer " + expired: "Token has expired",
		expired[:len(expired)-4] + "AAAA": "Invalid token signature",
	} {
		got := h.do("GET", "/api/v1/dlq", "", "Authorization", credential)
		if got.status != 401 || got.body != `{"error":"`+want+`"}` || got.header.Get("WWW-Authenticate") != "Bearer" {
			t.Errorf("%d %v %s, want %q", got.status, got.header, got.body, want)
		}
	}
	if text := h.log.String(); strings.Contains(text, expired) || strings.Contains(text, "nonsense") {
		t.Errorf("the log shows a token: %s", text)
	}
}

func TestAMissingKeyIsOurFault(t *testing.T) {
	tokens, err := auth.New(auth.Config{Algorithm: "auto", JWKSURL: "http://127.0.0.1:1/never-asked", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	h := serveWithout(t, func(c *Config) { c.Auth = &Auth{Tokens: tokens} })
	got := h.do("GET", "/api/v1/dlq", "", "Authorization", signedToken(t, jwt.MapClaims{"role": "admin"}))
	if got.status != 500 || got.body != `{"error":"HS secret not configured"}` {
		t.Errorf("%d %s", got.status, got.body)
	}
}

func TestAProviderThatIsDownIs503OnBothPaths(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(502) }))
	t.Cleanup(provider.Close)
	tokens, err := auth.New(auth.Config{Algorithm: "EdDSA", JWKSURL: provider.URL, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.New(jwt.SigningMethodEdDSA).SignedString(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	onBothPaths(t, func(c *Config) { c.Auth = &Auth{Tokens: tokens} }, func(t *testing.T, _ *testServer, c *rawConn) {
		c.send(request11("GET", "/api/v1/pop/queue/q", "", "Authorization: "+token))
		if got := c.expect(503, `"retry"`); got.header.Get("Retry-After") == "" || got.header.Get("WWW-Authenticate") != "" {
			t.Errorf("%v", got.header)
		}
	})
}

func TestTheSubjectIsTheProducer(t *testing.T) {
	tokens, err := auth.New(auth.Config{Secret: "s3cret", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	h := served(t, func(c *Config) { c.Auth = &Auth{Tokens: tokens} })
	as := func(claims jwt.MapClaims) string { return signedToken(t, claims) }
	item := `{"items":[{"queue":"q","payload":1,"producerSub":"forged"}]}`
	h.do("POST", "/api/v1/push", item, "Authorization", as(jwt.MapClaims{"role": "write-only", "sub": "ann"}))
	h.do("POST", "/api/v1/push", item, "Authorization", as(jwt.MapClaims{"role": "write-only"}))
	got := h.do("GET", "/api/v1/pop/queue/q", "", "Authorization", as(jwt.MapClaims{"role": "read-write"}))
	for _, want := range []string{`"producerSub":"ann"`, `"producerSub":null`} {
		if strings.Count(got.body, want) != 1 {
			t.Errorf("%d %s", got.status, got.body)
		}
	}
}

func TestWithoutAuthNoTokenIsRequired(t *testing.T) {
	h := serveWithout(t)
	if got := h.do("GET", "/api/v1/dlq", ""); got.status != 503 || got.header.Get("Retry-After") != "1" {
		t.Error(fmt.Sprint(got))
	}
}
