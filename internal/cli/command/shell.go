package command

import (
	"fmt"
	"strings"
	"unicode"
)

// IsShellWord reports whether a shell reads s as one word and expands nothing in it.
func IsShellWord(s string) bool {
	return s != "" && s[0] != '=' && !strings.ContainsFunc(s, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("_-.,/:@+=", r)
	})
}

// ShellQuote returns s as one word for bash or zsh. Characters that a terminal would act
// on are written as the escapes of $'...', so the word is safe to print and still exact.
func ShellQuote(s string) string {
	switch {
	case IsShellWord(s):
		return s
	case Escape(s) == s:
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
