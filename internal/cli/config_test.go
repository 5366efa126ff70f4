package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"queend/internal/cli/exit"
	"queend/internal/config"
)

// shownConfig runs queend config and returns value and source by name.
func shownConfig(t *testing.T, environ []string, args ...string) (values map[string][2]string, stderr string) {
	t.Helper()
	code, out, stderr := start(t, environ, append([]string{"config", "-json"}, args...)...)
	if code != exit.OK {
		t.Fatalf("exit %d, %s", code, stderr)
	}
	values = map[string][2]string{}
	for line := range strings.Lines(out) {
		var v struct{ Name, Value, From string }
		if err := json.Unmarshal([]byte(line), &v); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		values[v.Name] = [2]string{v.Value, v.From}
	}
	return values, stderr
}

func TestConfigSaysWhereEachValueIsFrom(t *testing.T) {
	got, stderr := shownConfig(t, []string{
		"PORT=7000", "QUEEN_DATA_DIR=/a", "QUEEN_TAIL_MBS=7", "JWT_SECRET=s", "QUEEN_MAX_BODY_BYTES=1000",
	}, "-data", "/b")
	for name, want := range map[string][2]string{
		"PORT": {"7000", "environment"}, "QUEEN_FSYNC": {"always", "default"}, "QUEEN_DATA_DIR": {"/b", "flag"},
		"QUEEN_TAIL_MB": {"64", "default"}, "QUEEN_BIND_ADDR": {"0.0.0.0", "tokens"},
		"QUEEN_POP_MAX_BYTES": {"1000", "default"},
	} {
		if got[name] != want {
			t.Errorf("%s: %v, want %v", name, got[name], want)
		}
	}
	if len(got) != len(config.Settings()) || !strings.Contains(stderr, "QUEEN_TAIL_MB") {
		t.Errorf("%d settings, stderr %q", len(got), stderr)
	}
}

func TestConfigNeverShowsASecret(t *testing.T) {
	secret := strings.Repeat("ab", 32)
	environ := []string{"JWT_JWKS_URL=https://user:" + secret + "@example.org/keys"}
	for _, s := range config.Settings() {
		if s.Secret {
			environ = append(environ, s.Name+"="+secret)
		}
	}
	environ = append(environ, "QUEEN_DATA_DIR=testdata") // with QUEEN_RAFT_TOKEN, a missing directory is refused
	for _, args := range [][]string{{"config"}, {"config", "-json"}, {"config", "-changed"}} {
		code, out, stderr := start(t, environ, args...)
		if code != exit.OK || strings.Contains(out+stderr, secret) || !strings.Contains(out, config.Masked) {
			t.Errorf("%v: exit %d, %s%s", args, code, out, stderr)
		}
	}
}

func TestConfigRefusesWhatTheBrokerWould(t *testing.T) {
	if code, _, stderr := start(t, []string{"QUEEN_HOTLIST=maybe"}, "config"); code != exit.Usage || !strings.Contains(stderr, "QUEEN_HOTLIST") {
		t.Fatalf("exit %d, %q", code, stderr)
	}
}
