package auth

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"queend/test/harness"
)

func TestATokenIsExaminedOnceAndARefusalIsNotRemembered(t *testing.T) {
	v := verifier(t, Config{Secret: "s3cret"})
	token := hs(t, jwt.MapClaims{"role": "admin", "sub": "shop"})
	*refuses(t, v, token, "").Subject = "changed by the caller"
	if caller := refuses(t, v, "Bearer "+token, ""); v.verdicts.Hits() != 1 || caller.Roles != Admin || *caller.Subject != "shop" {
		t.Errorf("%+v after %d hits", caller, v.verdicts.Hits())
	}
	before := v.verdicts.Bytes()
	refuses(t, v, token[:strings.LastIndex(token, ".")+1]+"AAAA", "Invalid token signature")
	refuses(t, v, hs(t, jwt.MapClaims{"exp": 1}), "Token has expired")
	if v.verdicts.Bytes() != before {
		t.Error("a refused token takes memory")
	}
}

func TestARememberedTokenExpiresOnTime(t *testing.T) {
	p := publish(t, "auto")
	token := hs(t, jwt.MapClaims{"nbf": noon.Unix(), "exp": noon.Add(time.Minute).Unix()})
	for _, step := range []struct {
		at   int64
		want string
	}{{0, ""}, {59, ""}, {60, "Token has expired"}, {-1, "Token not yet valid"}} {
		p.clock.Store(step.at)
		refuses(t, p.v, token, step.want)
	}
}

func TestARememberedTokenDoesNotOutliveItsKey(t *testing.T) {
	a, b := rsaKey(t), rsaKey(t)
	p := publish(t, "RS256", published("a", &a.PublicKey))
	p.v.Warm()
	token := signed(t, a, "a")
	refuses(t, p.v, token, "")
	p.set(published("b", &b.PublicKey))
	p.clock.Add(3600)
	// Only this token is ever sent, so the hit itself must start the fetch.
	harness.Await(t, 10*time.Second, time.Millisecond, "the token is refused", func() bool {
		_, err := p.v.VerifyNow(token)
		return err != nil
	})
	p.fetched(2)
	refuses(t, p.v, token, "Unknown key ID")
}

func TestTheRememberedTokensAreBounded(t *testing.T) {
	v := verifier(t, Config{Secret: "s3cret"})
	for i := range 3 * cacheBytes >> 20 {
		refuses(t, v, hs(t, jwt.MapClaims{"sub": fmt.Sprint(i, strings.Repeat("x", 256<<10))}), "")
	}
	if used := v.verdicts.Bytes(); used > cacheBytes || used < cacheBytes/2 {
		t.Errorf("%d bytes are in use", used)
	}
}
