package command

import (
	"fmt"
	"slices"
	"strings"

	"queend/internal/typo"
)

// DidYouMean returns a question, with a trailing space, about the name that word was probably
// meant to be, or "". The library's suggestion is the closest name however far that is, so it
// answers "queue merge" with "purge".
func DidYouMean(word string, names []string) string {
	word = strings.ToLower(word)
	for _, near := range []func(string) bool{
		func(name string) bool { return name == word },
		func(name string) bool { return typo.Within(name, word, 1) },
		func(name string) bool { return strings.HasPrefix(name, word) },
	} {
		i := slices.IndexFunc(names, func(name string) bool { return near(strings.ToLower(name)) })
		if i >= 0 && len(strings.TrimLeft(word, "-")) > 2 {
			return fmt.Sprintf("did you mean %q? ", names[i])
		}
	}
	return ""
}
