package command

import (
	"fmt"
	"slices"
	"strings"
)

// DidYouMean returns a question, with a trailing space, about the name that word was probably
// meant to be, or "". The library's suggestion is the closest name however far that is, so it
// answers "queue merge" with "purge".
func DidYouMean(word string, names []string) string {
	word = strings.ToLower(word)
	for _, near := range []func(string) bool{
		func(name string) bool { return name == word },
		func(name string) bool { return oneTypoApart(name, word) },
		func(name string) bool { return strings.HasPrefix(name, word) },
	} {
		i := slices.IndexFunc(names, func(name string) bool { return near(strings.ToLower(name)) })
		if i >= 0 && len(strings.TrimLeft(word, "-")) > 2 {
			return fmt.Sprintf("did you mean %q? ", names[i])
		}
	}
	return ""
}

// oneTypoApart reports whether a and b differ at most by one byte that is wrong, missing or added,
// or by the order of two neighbours.
func oneTypoApart(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}
