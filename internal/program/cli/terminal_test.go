package cli

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"queend/internal/program/exit"
)

// atTerminal runs a command as if a person typed it and then answer. It returns all
// that the person sees.
func (s *testBroker) atTerminal(code int, answer string, args ...string) string {
	s.Helper()
	var screen bytes.Buffer
	c := &console{environ: []string{"QUEEND_URL=" + s.url}, stdout: &screen, stderr: &screen, stdin: strings.NewReader(answer), interactive: true, colour: true}
	if got := c.run(args); got != code {
		s.Fatalf("%v: exit %d, want %d\n%s", args, got, code, &screen)
	}
	return screen.String()
}

func TestColourDoesNotChangeTheLayout(t *testing.T) {
	s := newTestBroker(t)
	s.deadLetter("no \x1b[31m")
	s.stdoutOf(exit.OK, "push", "größe", "1")
	for _, line := range []string{"queues", "queues q", "queue show q", "peek q", "dlq list q", "maintenance", "why größe"} {
		coloured, plain := s.atTerminal(exit.OK, "", strings.Fields(line)...), s.stdoutOf(exit.OK, strings.Fields(line)...)
		if coloured == plain || regexp.MustCompile("\x1b\\[[0-9]+m").ReplaceAllString(coloured, "") != plain {
			t.Errorf("%s:\n%q\n%q", line, coloured, plain)
		}
		if got := s.atTerminal(exit.OK, "", strings.Fields(line+" -json")...); strings.Contains(got, "\x1b") {
			t.Errorf("%s -json: %q", line, got)
		}
	}
}

func TestTheEnvironmentTurnsColourOff(t *testing.T) {
	for pair, want := range map[string]bool{"TERM=xterm": true, "NO_COLOR=": true, "NO_COLOR=0": false, "TERM=dumb": false} {
		if allowsColour([]string{pair}) != want {
			t.Errorf("%s: not %v", pair, want)
		}
	}
}

// cron and systemd give a command the null device, which is a character device too.
func TestTheNullDeviceIsNoTerminal(t *testing.T) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close() //nolint:errcheck // never written to
	if isTerminal(null) || canAsk(null, null) {
		t.Error("it counts as a terminal")
	}
}
