package queend

import (
	"errors"
	"slices"
	"strings"
)

// Scope is the set of queues that a caller may use. The zero value allows every queue, and NewScope
// makes all others.
//
// It is a string, so that it can be shared, compared and stored as part of a key: a zero byte, and
// then the sorted patterns with a zero byte after each. No name contains that byte.
type Scope string

const scopeSeparator = "\x00"

// maxScopePatterns bounds the time that Allows takes.
const maxScopePatterns = 256

// NewScope returns the scope of the queues that match any of the patterns. In a pattern, * stands
// for any text, and every other character for itself. Without patterns it allows no queue.
func NewScope(patterns []string) (Scope, error) {
	text := []byte(scopeSeparator)
	if len(patterns) > maxScopePatterns {
		return Scope(text), errors.New("more than 256 names and patterns")
	}
	for _, pattern := range slices.Compact(slices.Sorted(slices.Values(patterns))) {
		if strings.ContainsFunc(pattern, func(c rune) bool { return c < ' ' }) {
			return scopeSeparator, errors.New("a name has a control character")
		}
		text = append(append(text, pattern...), scopeSeparator...)
	}
	return Scope(text), nil
}

// Limited reports whether the scope is a list of patterns, even one that matches every name.
func (s Scope) Limited() bool { return s != "" }

// Patterns returns the sorted patterns of a limited scope, and nil for the zero value.
func (s Scope) Patterns() []string {
	if !s.Limited() {
		return nil
	}
	parts := strings.Split(string(s[1:]), scopeSeparator)
	return parts[:len(parts)-1]
}

// Allows reports whether a queue is in the scope.
func (s Scope) Allows(queue string) bool {
	if !s.Limited() {
		return true
	}
	for rest := string(s[1:]); rest != ""; {
		var pattern string
		if pattern, rest, _ = strings.Cut(rest, scopeSeparator); matchPattern(pattern, queue) {
			return true
		}
	}
	return false
}

// matchPattern takes the first occurrence of each text between two stars, which never needs
// backtracking. path.Match is not used because it gives a meaning to /, ?, [ and \, all of which
// may be in a name.
func matchPattern(pattern, name string) bool {
	prefix, pattern, star := strings.Cut(pattern, "*")
	if !star {
		return name == prefix
	}
	name, found := strings.CutPrefix(name, prefix)
	for found {
		var text string
		if text, pattern, star = strings.Cut(pattern, "*"); !star {
			return strings.HasSuffix(name, text)
		}
		_, name, found = strings.Cut(name, text)
	}
	return false
}
