package cli

import (
	"bytes"
	"strings"
	"testing"

	"queend/internal/cli/exit"
	"queend/internal/config"
)

// start runs the command line up to the point where it would serve.
func start(t *testing.T, environ []string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, err bytes.Buffer
	code = Run(args, environ, &out, &err)
	return code, out.String(), err.String()
}

func TestVersionIsPrinted(t *testing.T) {
	if code, out, _ := start(t, nil, "-version"); code != exit.OK || !strings.HasPrefix(out, "queend ") {
		t.Fatalf("exit %d, %q", code, out)
	}
}

func TestHelpNamesEverySetting(t *testing.T) {
	code, out, _ := start(t, nil, "help", "settings")
	if code != exit.OK {
		t.Fatalf("exit %d", code)
	}
	for _, s := range config.Settings() {
		if !strings.Contains(out, s.Name) {
			t.Errorf("%s is not in the help", s.Name)
		}
	}
}

func TestUnknownFlagsAndArgumentsStopTheBoot(t *testing.T) {
	for _, args := range [][]string{{"-nonsense"}, {"nonsense"}, {"-profile", "nonsense"}} {
		if code, _, err := start(t, nil, args...); code != exit.Usage || !strings.Contains(err, "nonsense") {
			t.Errorf("%v: exit %d, %q", args, code, err)
		}
	}
}

func TestBadSettingsStopTheBootNamingTheVariable(t *testing.T) {
	for _, pair := range []string{
		"QUEEN_HOTLIST=maybe", "QUEEN_WAL_WRITER=fast", "QUEEN_FSYNC=sometimes", "QUEEN_FSYNC=interval:x", "QUEEN_POP_AUTOPILOT=half",
		"QUEEN_BIND_ADDR=127.0.0.1:80", "QUEEN_TENANCY_HEADER=true", "QUEEN_TLS_CERT=x.pem",
		"QUEEN_ENCRYPTION_REQUIRED=true", "PORT=70000", "LOG_LEVEL=loud",
	} {
		name, _, _ := strings.Cut(pair, "=")
		if code, _, err := start(t, []string{pair}); code != exit.Usage || !strings.Contains(err, name) {
			t.Errorf("%s: exit %d, %q", pair, code, err)
		}
	}
}
