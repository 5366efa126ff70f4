package cli

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// isShellWord reports whether a shell reads s as one word and expands nothing in it.
func isShellWord(s string) bool {
	return s != "" && s[0] != '=' && !strings.ContainsFunc(s, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-.,/:@+=", r)
	})
}

// shellQuote returns s as one word for bash or zsh. Characters that a terminal would act
// on are written as the escapes of $'...', so the word is safe to print and still exact.
func shellQuote(s string) string {
	switch {
	case isShellWord(s):
		return s
	case escape(s) == s:
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	quoted := []byte("$'")
	for _, b := range []byte(s) {
		if b < ' ' || b > '~' || strings.IndexByte(`'\!`, b) >= 0 {
			quoted = fmt.Appendf(quoted, `\%03o`, b)
		} else {
			quoted = append(quoted, b)
		}
	}
	return string(quoted) + "'"
}

// commandLine returns a command for the user to paste. It goes to the same broker and
// tenant as the running command, and never contains the token.
func (r *remote) commandLine(name string, flags []string, args ...string) string {
	if r.url != "" {
		flags = append(slices.Clip(flags), "-url", r.url)
	}
	if r.tenant != "" {
		flags = append(slices.Clip(flags), "-tenant", r.tenant)
	}
	words := slices.Concat(args, flags)
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = slices.Concat(flags, []string{"--"}, args)
	}
	line := "queend " + name
	for _, word := range words {
		line += " " + shellQuote(word)
	}
	return line
}
