package config

import (
	"fmt"
	"log/slog"
	"testing"
	"time"
)

func TestTokensAreRequiredOnlyWhenEnabled(t *testing.T) {
	c, err := Parse([]string{"JWT_ALGORITHM=XX1", "JWT_ENABLED=false"})
	if err != nil {
		t.Fatal(err)
	}
	if a, err := c.JWT.Auth(slog.New(slog.DiscardHandler)); a != nil || err != nil {
		t.Errorf("%v, %v", a, err)
	}
	if c, err = Parse([]string{"JWT_ENABLED=yes", "JWT_SECRET=s3cret"}); err != nil {
		t.Fatal(err)
	}
	if a, err := c.JWT.Auth(slog.New(slog.DiscardHandler)); a == nil || a.Tokens == nil || err != nil {
		t.Errorf("%v, %v", a, err)
	}
}

func TestNoPathIsSkippedUnlessItIsListed(t *testing.T) {
	for list, want := range map[string]string{"": "[]", " , ": "[]", "/status, /docs/ ": "[/status /docs/]"} {
		if got := fmt.Sprint(mustLoad(t, "JWT_SECRET=s", "JWT_SKIP_PATHS="+list).JWT.skip); got != want {
			t.Errorf("%q: %s, want %s", list, got, want)
		}
	}
}

func TestTokenSettingsAreTaken(t *testing.T) {
	c, err := Parse([]string{
		"JWT_SECRET=s", "JWT_ROLE_ADMIN=root", "JWT_JWKS_TIMEOUT_MS=250", "JWT_CLOCK_SKEW=0", "JWT_AUDIENCE=queue",
	})
	if err != nil {
		t.Fatal(err)
	}
	j := &c.JWT
	if j.tokens.AdminName != "root" || j.tokens.ReadOnlyName != "read-only" || j.timeoutMS != 250 || j.skewS != 0 || j.refreshS != 3600 ||
		j.tokens.Audience != "queue" || j.tokens.RolesClaim != "role" || time.Duration(j.refreshS)*time.Second != time.Hour {
		t.Errorf("%+v", *j)
	}
}
