package api

import (
	"log/slog"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"queend/internal/auth"
)

func TestALeaseShowsItsWorkerAddressAndSubjectOnBothPaths(t *testing.T) {
	tokens, err := auth.New(auth.Config{Secret: "s3cret", Log: slog.New(slog.DiscardHandler), Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	token := "Authorization: Bearer " + signedToken(t, jwt.MapClaims{"role": "read-write", "sub": "billing-team"})
	withTokens := func(c *Config) {
		c.Auth = &Auth{Tokens: tokens, SkipPaths: []string{"/api/v1/push", "/api/v1/leases"}}
	}
	onBothPaths(t, withTokens, func(t *testing.T, h *testServer, c *rawConn) {
		h.push("shop.orders", "a")
		c.send(request11("GET", "/api/v1/pop?namespace=shop&worker=w%C3%B6rker+1", "", token))
		c.expect(200)
		is(t, at(t, h.ask(200, "GET", "/api/v1/leases", ""), "leases", 0), "worker", "wörker 1", "address", "127.0.0.1", "subject", "billing-team")
	})
}
