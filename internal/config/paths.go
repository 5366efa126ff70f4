package config

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
)

// choosePath decides between a path as it was passed and its cleaned form. A
// broker may have been running on the literal path, line end or quotes
// included, so that one is kept when it exists: switching would start an empty
// broker. When both are in use, only the operator knows which one is meant.
func choosePath(literal, cleaned string) (string, error) {
	if _, err := os.Lstat(literal); err == nil {
		if literal != cleaned && inUse(cleaned) {
			return "", fmt.Errorf("both %q and %q exist: move one away, or name the one you mean exactly", literal, cleaned)
		}
		return literal, nil
	}
	if mistake := pathMistake(cleaned); mistake != "" {
		return "", fmt.Errorf("%q does not exist and %s; correct it, or create it first if that is really its name", cleaned, mistake)
	}
	return cleaned, nil
}

// pathMistakes are signs that a path was written for a shell or a parser that
// never saw it. The first that matches is reported.
var pathMistakes = []struct {
	sign  *regexp.Regexp
	cause string
}{
	{regexp.MustCompile(`[ \t]#`), "seems to end in a comment"},
	{regexp.MustCompile(`^~`), "starts with a ~ that no shell has expanded"},
	{regexp.MustCompile(`\$[A-Za-z_{(]|%[A-Za-z_]\w{2,}%`), "contains a variable that was not expanded"},
	{regexp.MustCompile(`^["'\x60„‚\p{Pi}\p{Pf}]|["'\x60\p{Pi}\p{Pf}]$`), "has an unmatched or typographic quote, or a backquote, at one end"},
	{regexp.MustCompile(`\\[nr]$`), "ends in a line end written with a backslash"},
	{regexp.MustCompile(`\p{Cc}`), "has a control character in it"},
}

// pathMistake returns the reason why a path that does not exist is probably a mistake,
// or "" if there is none. Parent directories that exist are not checked.
func pathMistake(path string) string {
	if _, err := os.Lstat(path); err == nil {
		return ""
	}
	unknown := path
	for i := range len(path) {
		if !os.IsPathSeparator(path[i]) {
			continue
		}
		if _, err := os.Lstat(path[:i]); err == nil {
			unknown = path[i:]
		}
	}
	for _, m := range pathMistakes {
		if m.sign.MatchString(unknown) {
			return m.cause
		}
	}
	return ""
}

// inUse reports whether path is a file, or a directory that is not empty.
func inUse(path string) bool {
	name, err := FirstEntry(path)
	return name != "" || err != nil && !errors.Is(err, os.ErrNotExist)
}

// FirstEntry returns a name in a directory, "" when it is empty. The lost+found
// of a freshly formatted volume does not count, and neither do the ignored names.
func FirstEntry(dir string, ignored ...string) (string, error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Name() != "lost+found" && !slices.Contains(ignored, e.Name()) {
			return e.Name(), err
		}
	}
	return "", err
}
