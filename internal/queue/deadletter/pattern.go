package deadletter

import (
	"regexp"
	"strings"

	"queend/internal/queue/delivery"
)

// maxPatternBytes is how much of the first line of an error counts.
const maxPatternBytes = 300

var (
	// errorType matches what the clients put before the message, such as "http.Error404: ".
	errorType = regexp.MustCompile(`^\*?[A-Za-z_][\w.]*: `)
	word      = regexp.MustCompile(`[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|\d+(?:\.\d+)+|[[:alnum:]]+`)
)

// PatternOf returns what errors of one kind have in common: the first line, with # for each id and number (A4).
func PatternOf(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	line = delivery.Shorten(strings.TrimSpace(line), 2*maxPatternBytes) // ids of any length must not move the cut
	kind := errorType.FindString(line)
	message := word.ReplaceAllStringFunc(line[len(kind):], func(w string) string {
		if varies(w) {
			return "#"
		}
		return w
	})
	return delivery.Shorten(kind+message, maxPatternBytes)
}

// varies tells a number or an id from a word such as "utf8" or "sha256".
func varies(w string) bool {
	const manyDigits, long = 4, 8
	digits := 0
	for _, c := range []byte(w) {
		if isDigit(c) {
			digits++
		}
	}
	isLongID := digits > 0 && len(w) >= long
	return isDigit(w[0]) || digits >= manyDigits || isLongID
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
