package config

import (
	"fmt"
	"log/slog"
	"testing"
	"time"
)

func TestTokensAreRequiredOnlyWhenEnabled(t *testing.T) {
	c, err := Parse([]string{"JWT_ALGORITHM=XX1"})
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

func TestSkipPathsMayBeCleared(t *testing.T) {
	for _, row := range []struct {
		environ []string
		want    string
	}{
		{nil, "[/health /metrics/prometheus /metrics /]"}, {[]string{"JWT_SKIP_PATHS="}, "[]"}, {[]string{"JWT_SKIP_PATHS= , "}, "[]"},
		{[]string{"JWT_SKIP_PATHS=/status, /docs/ "}, "[/status /docs/]"},
	} {
		c, err := Parse(row.environ)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(c.JWT.skip); got != row.want {
			t.Errorf("%v: %s, want %s", row.environ, got, row.want)
		}
	}
}

func TestTokenSettingsAreTaken(t *testing.T) {
	c, err := Parse([]string{"JWT_ROLE_ADMIN=root", "JWT_JWKS_TIMEOUT_MS=250", "JWT_CLOCK_SKEW=0", "JWT_AUDIENCE=queue"})
	if err != nil {
		t.Fatal(err)
	}
	j := &c.JWT
	if j.tokens.AdminName != "root" || j.tokens.ReadOnlyName != "read-only" || j.timeoutMS != 250 || j.skewS != 0 || j.refreshS != 3600 ||
		j.tokens.Audience != "queue" || j.tokens.RolesClaim != "role" || time.Duration(j.refreshS)*time.Second != time.Hour {
		t.Errorf("%+v", *j)
	}
}
