package crontab

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Ambiguity returns an error with both readings if a valid expression can be read in two ways. It
// returns nil for any other expression.
func Ambiguity(expression string) error {
	fields := strings.Fields(expression)
	suspect := strings.Contains(expression, "?") || splitsList(fields) || starRange.MatchString(expression)
	if !suspect || read(expression) == nil {
		return nil
	}
	plain := Plain(expression)
	either := func(format string, args ...any) error {
		return fmt.Errorf("cron %+q can be read in two ways: write "+format, append([]any{expression}, args...)...)
	}
	switch {
	case splitsList(fields) && len(fields) == 6:
		return either("%+q if the list continues after the space, or %+q if the first field is the second",
			joined(expression), plain)
	case splitsList(fields):
		return either("%+q with the field that it lacks if the list continues after the space, or %+q if it does not",
			joined(expression), plain)
	case hasYear(fields):
		return either("%+q if the last field is the year, as in AWS, or %+q if the first field is the second",
			withoutYear(fields), plain)
	case misplacesQuestionMark(fields):
		return either("%+q if ? means every value, or a number in its place; ? belongs only in the two day fields", plain)
	case starRange.MatchString(expression):
		return either("%+q for every value, or a range that begins with a number", plain)
	}
	return weekdayAmbiguity(fields, either)
}

// weekdayAmbiguity compares the two numberings of the days of the week. Quartz and AWS demand a ? in
// one of the day fields, so an expression without it is not theirs.
func weekdayAmbiguity(fields []string, either func(format string, args ...any) error) error {
	ours, theirs := withDayNames(fields, 0), withDayNames(fields, 1)
	if fields[len(fields)-3] != "?" || read(theirs) == nil || read(theirs).Dow == read(strings.Join(fields, " ")).Dow {
		return nil
	}
	return either("%+q if Sunday is 0, as in crontab and Spring, or %+q if Sunday is 1, as in Quartz and AWS", ours, theirs)
}

// starRange matches the start of a range such as *-5, whose end the library ignores.
var starRange = regexp.MustCompile(`[*?]-[^\s,/]*`)

// Plain returns an expression without ambiguity that has the meaning which Parse gives to a valid one.
func Plain(expression string) string {
	fields := strings.Fields(strings.ReplaceAll(starRange.ReplaceAllString(expression, "*"), "?", "*"))
	for i := range fields {
		// An empty list leaves the choice of days to the other day field. Elsewhere it matches no date.
		if fields[i] = strings.Trim(fields[i], ","); fields[i] == "" {
			fields[i] = "*"
		}
	}
	return strings.Join(fields, " ")
}

// splitsList reports whether a comma stands beside a space between two values. The library drops that
// comma, and reads the rest of the list as the next field.
func splitsList(fields []string) bool {
	isValue := func(text string) bool { return !slices.Contains([]string{"*", "?"}, strings.Trim(text, ",")) }
	for i := 1; i < len(fields); i++ {
		left, right := fields[i-1], fields[i]
		if (strings.HasSuffix(left, ",") || strings.HasPrefix(right, ",")) && isValue(left) && isValue(right) {
			return true
		}
	}
	return false
}

func misplacesQuestionMark(fields []string) bool {
	dayOfMonth := len(fields) - 3
	return strings.Contains(strings.Join(fields[:dayOfMonth], "")+fields[dayOfMonth+1], "?")
}

var year = regexp.MustCompile(`^\d{4}`)

// hasYear reports whether the last field seems to be a year: the seventh of Quartz, or the sixth of AWS,
// whose day fields are then the third and the fifth.
func hasYear(fields []string) bool {
	switch len(fields) {
	case 6:
		return year.MatchString(fields[5]) || (fields[2] == "?" || fields[4] == "?") && fields[5] == "*"
	case 7:
		return year.MatchString(fields[6]) || fields[6] == "*"
	}
	return false
}

// withoutYear translates an expression for which hasYear holds.
func withoutYear(fields []string) string {
	fields = fields[:len(fields)-1]
	if slices.Contains(fields, "?") {
		return withDayNames(fields, 1)
	}
	return strings.Join(fields, " ")
}

var (
	dayNames  = strings.Fields("SUN MON TUE WED THU FRI SAT SUN")
	dayNumber = regexp.MustCompile(`[/#]?\d+`) // or a step or a week, which are no days
)

// withDayNames returns the plain expression with names for the numbers of the last field. sunday is the
// number of that day. A number that is no day becomes text that is invalid.
func withDayNames(fields []string, sunday int) string {
	days := dayNumber.ReplaceAllStringFunc(fields[len(fields)-1], func(text string) string {
		switch n, err := strconv.Atoi(text); {
		case err != nil:
			return text
		case n < sunday || n > 7:
			return "(" + text + ")"
		default:
			return dayNames[n-sunday]
		}
	})
	return Plain(strings.Join(fields[:len(fields)-1], " ") + " " + days)
}
