package command

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Truncate shortens s to at most n characters.
func Truncate(s string, n int) string {
	if runes := []rune(s); len(runes) > n {
		return string(runes[:n-1]) + "…"
	}
	return s
}

// PayloadText formats a payload for a table cell.
func PayloadText(data json.RawMessage) string { return Truncate(Compact(data), 100) }

// OrDash keeps an empty table cell visible.
func OrDash(s string) string { return cmp.Or(s, "-") }

// QuoteEach lists names in quotes, because a name may contain a comma.
func QuoteEach(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return strings.Join(quoted, ", ")
}

// Count returns a number with a noun that has a regular plural.
func Count[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// FormatBytes formats a size in binary units.
func FormatBytes(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	f, i := float64(n), 0
	for f >= 1024 && i < len(units)-1 {
		f, i = f/1024, i+1
	}
	if i == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", f, units[i])
}

// FormatAge formats a number of seconds in its two largest units.
func FormatAge(seconds float64) string {
	switch s := int64(max(seconds, 0)); {
	case s < 60:
		return fmt.Sprintf("%ds", s)
	case s < 3600:
		return fmt.Sprintf("%dm%02ds", s/60, s%60)
	case s < 86400:
		return fmt.Sprintf("%dh%02dm", s/3600, s%3600/60)
	default:
		return fmt.Sprintf("%dd%02dh", s/86400, s%86400/3600)
	}
}

// FormatTime formats a time as the broker reads it.
func FormatTime(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// TimeSince formats the time that has passed since a time of the broker, or "-" for none.
func TimeSince(text string) string { return formatSpan(text, time.Since) }

// TimeUntil formats the time that is left until a time of the broker, or "-" for none.
func TimeUntil(text string) string { return formatSpan(text, time.Until) }

func formatSpan(text string, span func(time.Time) time.Duration) string {
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return OrDash(text)
	}
	return FormatAge(span(t).Seconds())
}
