package cli

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"queend/api"
	"queend/internal/cli/exit"
	"queend/internal/config"
	"queend/internal/engine"
)

// withTokens returns a broker with the given JWT_ settings, and a function that makes a
// token with the same.
func withTokens(t *testing.T, environ ...string) (s *testBroker, create func(flags string) string) {
	t.Helper()
	environ = append(environ, "JWT_ENABLED=true", "JWT_SECRET=sesame")
	settings, err := config.Parse(environ)
	if err != nil {
		t.Fatal(err)
	}
	tokens, err := settings.JWT.Auth(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return newTestBrokerWith(t, engine.Config{Now: newClock()}, api.Config{Auth: tokens}), func(flags string) string {
		code, token, said := start(t, environ, strings.Fields("token create "+flags)...)
		if code != exit.OK {
			t.Fatalf("%s: exit %d, %s", flags, code, said)
		}
		return " -token " + token
	}
}

func TestATokenFitsTheSettingsOfTheBroker(t *testing.T) {
	s, create := withTokens(t, "JWT_ALGORITHM=hs512", "JWT_ISSUER=me", "JWT_AUDIENCE=a,b", "JWT_ROLES_ARRAY_CLAIM=realm.roles", "JWT_ROLE_WRITE_ONLY=sender")
	token := create("-role sender -role read-only -subject shop -expires 2d")
	who := s.lines(s.do("token show -json" + token))[0]
	expires, err := time.Parse(time.RFC3339, who["expiresAt"].(string))
	if err != nil || time.Until(expires).Round(time.Hour) != 48*time.Hour || who["queues"] != nil {
		t.Errorf("%v, %v", who, err)
	}
	s.contains(s.do("token show"+token), "shop", "read-only, sender", "queues   all")
	s.do("push q 1" + token)
	s.refused(exit.Failure, "pop q"+token, "403")
	s.contains(s.do("token show"+create("-role admin -expires never")), "expires  never")
	s.contains(newTestBroker(t).do("token show"), "requires no token")
}

func TestATokenCanBeLimitedToQueues(t *testing.T) {
	s, create := withTokens(t)
	token := create("-role admin -queue billing.* -queue a,b")
	s.contains(s.do("token show"+token), `"a,b", "billing.*"`)
	s.do("push billing.eu 1" + token)
	s.refused(exit.Failure, "push orders 1"+token, "403")
	s.refused(exit.Failure, "bench -n 1"+token, "nothing was pushed")
	s.do("bench -n 1 -prefix billing." + token)
}

func TestNoTokenIsMadeThatWouldNotWorkAsAsked(t *testing.T) {
	for _, c := range [][3]string{
		{"", "-role admin", "JWT_SECRET"},
		{"JWT_JWKS_URL=http://127.0.0.1:1 JWT_ALGORITHM=RS256", "-role admin", "identity provider"},
		{"JWT_SECRET=s", "", "-role is required"},
		{"JWT_SECRET=s JWT_ROLE_ADMIN=boss", "-role admin", "read-write, boss"},
		{"JWT_SECRET=s", "-role admin -queue=", "-queue is empty"},
		{"JWT_SECRET=s", "-role admin -expires=", "-expires"},
		{"JWT_SECRET=s", "-role admin -expires 30", "-expires"},
	} {
		if code, out, said := start(t, strings.Fields(c[0]), strings.Fields("token create "+c[1])...); code != exit.Usage || out != "" || !strings.Contains(said, c[2]) {
			t.Errorf("%q: exit %d, %q, %q", c, code, out, said)
		}
	}
}

func TestAuditNamesWhoChangedWhat(t *testing.T) {
	s, create := withTokens(t)
	ops, ci := create("-role admin -subject ops"), create("-role admin -subject ci\u202e")
	s.refused(exit.Empty, "audit"+ops, "no matching changes")
	s.do("queue configure q -create retryLimit=5" + ops)
	s.do("queue delete q -yes" + ci)
	s.contains(s.do("audit -from 1h"+ops), `ci\u202e`, "queue.delete", `"retryLimit":5`)
	if got := s.lines(s.do("audit -json -subject ops -queue q" + ops)); len(got) != 1 || got[0]["action"] != "queue.configure" {
		t.Errorf("%v", got)
	}
	s.refused(exit.Empty, "audit -to 1h"+ops)
	s.refused(exit.Empty, "audit -partition p"+ops)
}
