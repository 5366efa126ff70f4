package command

import "testing"

func TestNamesCannotDisturbTheTerminal(t *testing.T) {
	for text, want := range map[string]string{
		"red\x1b[31m": `red\u001b[31m`, "a\tb\n": `a\tb\n`, "\u009b\x7f": `\u009b\u007f`, "größe": "größe", "\u202ex": `\u202ex`, "\x9b\ufffd": "\\x9b\ufffd",
	} {
		if got := Escape(text); got != want {
			t.Errorf("%q: %q", text, got)
		}
	}
}
