package cli

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"queend/internal/cli/command"
)

// splitInBash returns the words that bash makes of a command line.
func splitInBash(t *testing.T, line string) []string {
	t.Helper()
	bash := exec.Command("bash", "--norc", "-c", `printf '%s\0' `+line)
	bash.Dir = t.TempDir()
	out, err := bash.Output()
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}

func TestQuotedWordsReachTheCommandUnchanged(t *testing.T) {
	names := []string{
		"plain", "", "two words", "it's", `"`, `a\b`, "$(echo x)", "`echo x`", "$HOME", "*", "~", "#", "{a,b}", "a;b", "!!", "=ls", "größe",
		"a\nb", "\x1b[2J1", "\u202e'\\!", "\xff",
	}
	var line string
	for _, name := range names {
		line += " " + command.ShellQuote(name)
	}
	if got := splitInBash(t, line); !slices.Equal(got, names) || command.Escape(line) != line {
		t.Errorf("%q gave %q", line, got)
	}
}
