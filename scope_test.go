package queend

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestAScopeAllowsWhatItsPatternsMatch(t *testing.T) {
	f := func(patterns []string, allowed, refused []string) {
		t.Helper()
		s, err := NewScope(patterns)
		if err != nil || !s.Limited() {
			t.Fatalf("%q: %q, %v", patterns, s, err)
		}
		for _, name := range slices.Concat(allowed, refused) {
			if s.Allows(name) != slices.Contains(allowed, name) {
				t.Errorf("%q allows %q: %v", patterns, name, s.Allows(name))
			}
		}
	}
	f(nil, nil, []string{"", "a", "*"})
	f([]string{""}, []string{""}, []string{"a"})
	f([]string{"*"}, []string{"", "a/b"}, nil)
	f([]string{"orders", "billing.*"}, []string{"orders", "billing.", "billing.eu.in"}, []string{"", "Orders", "orders2", "billing", "billingx", "x.billing.a"})
	f([]string{"a*a", "[b]?"}, []string{"aa", "aba", "[b]?"}, []string{"a", "ab", "bb"})
	if s := Scope(""); s.Limited() || !s.Allows("a") || s.Patterns() != nil {
		t.Error("the zero scope is limited")
	}
}

func FuzzScopeAgreesWithARegularExpression(f *testing.F) {
	f.Add("a*b*b", "**", "abb")
	f.Add("", "a\x00b", "b")
	f.Fuzz(func(t *testing.T, first, second, name string) {
		if !utf8.ValidString(first) || !utf8.ValidString(second) || !utf8.ValidString(name) {
			return
		}
		s, err := NewScope([]string{first, second})
		expression := func(pattern string) string {
			parts := strings.Split(pattern, "*")
			for i := range parts {
				parts[i] = regexp.QuoteMeta(parts[i])
			}
			return strings.Join(parts, ".*")
		}
		want := err == nil && regexp.MustCompile("^(?s:"+expression(first)+"|"+expression(second)+")$").MatchString(name)
		if s.Allows(name) != want {
			t.Errorf("%q allows %q: %v", s, name, !want)
		}
		if again, err := NewScope(s.Patterns()); err != nil || again != s {
			t.Errorf("%q came back as %q, %v", s, again, err)
		}
	})
}
