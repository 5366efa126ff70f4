package cli

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// atTerminal runs a command as if a person typed it and then answer. It returns all
// that the person sees.
func (s *testBroker) atTerminal(code int, answer string, args ...string) string {
	s.Helper()
	var screen bytes.Buffer
	c := &command.Console{Environ: []string{"QUEEND_URL=" + s.url}, Stdout: &screen, Stderr: &screen, Stdin: strings.NewReader(answer), Interactive: true, Colour: true}
	if got := run(c, args); got != code {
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
