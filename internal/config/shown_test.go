package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheSettingsThatTheAPIShowsContainNoSecret(t *testing.T) {
	key := strings.Repeat("ab", 32)
	c, err := Parse([]string{"QUEEN_ENCRYPTION_KEY=" + key, "JWT_SECRET=hunter2", "JWT_JWKS_URL=https://user:hunter2@keys.example.com/jwks"})
	if err != nil {
		t.Fatal(err)
	}
	shown := fmt.Sprint(c.Shown())
	if strings.Contains(shown, key) || strings.Contains(shown, "hunter2") {
		t.Errorf("a secret is in %s", shown)
	}
	for _, want := range []string{"{JWT_SECRET " + Masked + "  true true", "keys.example.com", "{PORT 6632 6632 false false"} {
		if !strings.Contains(shown, want) {
			t.Errorf("%q is not in %s", want, shown)
		}
	}
}
