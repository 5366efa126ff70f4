package inspect

import (
	"fmt"
	"strconv"
	"strings"

	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// count returns a number with its noun, such as "1 message" or "12,000 messages".
func count[N int | int64](n N, noun string) string {
	return number(int64(n)) + " " + noun + agree(n, "", "s")
}

// agree returns the form of a word that agrees with a number.
func agree[N int | int64](n N, singular, plural string) string {
	if n == 1 {
		return singular
	}
	return plural
}

// number groups the digits of n, which is not negative.
func number(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", number(n/1000), n%1000)
}

func times(n int64) string {
	switch n {
	case 1:
		return "once"
	case 2:
		return "twice"
	}
	return count(n, "time")
}

// span returns a duration in the largest unit of which it has at least two, rounded.
func span(d int64) string {
	switch {
	case d >= 2*state.Day:
		return count((d+state.Day/2)/state.Day, "day")
	case d >= 2*state.Hour:
		return count((d+state.Hour/2)/state.Hour, "hour")
	case d >= 2*state.Minute:
		return count((d+state.Minute/2)/state.Minute, "minute")
	case d >= state.Second:
		return count((d+state.Second/2)/state.Second, "second")
	}
	return "less than a second"
}

// quoteError quotes the first line of a worker's error. A stack often follows, which is left to Finding.Error.
func quoteError(text string) string {
	line, _, hasMore := strings.Cut(strings.TrimSpace(text), "\n")
	if hasMore {
		line = strings.TrimSpace(line) + " …"
	}
	return strconv.Quote(line)
}

// who names a worker in the middle of a sentence.
func who(c delivery.Caller) string {
	switch {
	case c.Worker != "":
		return fmt.Sprintf("worker %q", c.Worker)
	case c.Address.IsValid():
		return "the worker at " + c.Address.String()
	}
	return "an unnamed worker"
}

// others returns a sentence, with a leading space, about the partitions of t besides its example.
func (t *tally) others(singular, plural string) string {
	if t.partitions < 2 {
		return ""
	}
	return fmt.Sprintf(" %s %s.", count(t.partitions-1, "other partition"), agree(t.partitions-1, singular, plural))
}

// behind returns a sentence, with a leading space, about n messages that wait behind another.
func behind(n int64) string {
	if n < 1 {
		return ""
	}
	return fmt.Sprintf(" %s %s behind it.", count(n, "message"), agree(n, "waits", "wait"))
}
