package cli

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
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
		line += " " + shellQuote(name)
	}
	if got := splitInBash(t, line); !slices.Equal(got, names) || escape(line) != line {
		t.Errorf("%q gave %q", line, got)
	}
}

func TestSuggestedCommandsKeepTheBrokerButNotTheToken(t *testing.T) {
	r := &remote{url: "http://b:1", token: "secret"}
	if got := r.commandLine("group seek", []string{"-to", "end"}, "-yes", "q"); got != "queend group seek -to end -url http://b:1 -- -yes q" {
		t.Error(got)
	}
}
