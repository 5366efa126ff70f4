package deadletter

import (
	"regexp"
	"strings"

	"queend/internal/queue/delivery"
)

// maxPatternBytes is how much of an error counts.
const maxPatternBytes = 300

var (
	// errorType matches what the clients put before the message, such as "Http404: " or "*s3.Error: ".
	errorType  = regexp.MustCompile(`^\*?(?:\w+\.)*[A-Z][A-Z\d]*[a-z][[:alnum:]]*: `)
	unindented = regexp.MustCompile(`\n\S`)
	// statusCode matches a number that names a cause, such as in "HTTP 503" or "status code: 404".
	statusCode = regexp.MustCompile(`(?i:http|smtp|status|code)[ :=]+[1-5]\d\d\b`)
	word       = regexp.MustCompile(statusCode.String() +
		`|[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|\d+(?:\.\d+)+|[[:alnum:]]+`)
)

// PatternOf returns what errors of one kind have in common: the headline, with # for each id and number (A4).
func PatternOf(text string) string {
	line := headline(strings.TrimSpace(text))
	kind := errorType.FindString(line)
	message := word.ReplaceAllStringFunc(line[len(kind):], func(w string) string {
		if varies(w) && !statusCode.MatchString(w) {
			return "#"
		}
		return w
	})
	return delivery.Shorten(kind+message, maxPatternBytes)
}

// headline returns the part of an error that names its cause. That is usually the first line.
func headline(text string) string {
	const maxBytes = 2 * maxPatternBytes        // ids of any length must not move the cut
	if strings.HasPrefix(text, "Traceback (") { // Python names the error after its last frame
		text = text[strings.LastIndex(text, "\n  File ")+1:]
		if end := unindented.FindStringIndex(text); end != nil {
			text = text[end[0]+1:]
		}
	}
	text = delivery.Shorten(text, maxBytes)
	line, _, _ := strings.Cut(text, "\n")
	line = strings.TrimSpace(line)
	if leadsOn := strings.TrimRight(line, ":[{") != line; leadsOn {
		return strings.Join(strings.Fields(text), " ")
	}
	return line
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
