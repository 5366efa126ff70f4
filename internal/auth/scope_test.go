package auth

import (
	"slices"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

func TestAMalformedQueuesClaimRejectsTheToken(t *testing.T) {
	v, err := New(Config{Secret: "s"})
	if err != nil {
		t.Fatal(err)
	}
	for _, claim := range []any{
		nil, "orders", "*", 1, true, map[string]any{}, []any{"a", 1}, []any{nil}, []any{[]any{"a"}},
		[]string{"a\x00*"}, slices.Repeat([]string{"a"}, 257),
	} {
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"role": "admin", "queues": claim}).SignedString([]byte("s"))
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second time it could come from the cache
			if caller, err := v.Verify(token); err == nil || !strings.HasPrefix(err.Error(), "Invalid queues claim: ") {
				t.Errorf("%v: %+v, %v", claim, caller, err)
			}
		}
	}
}
