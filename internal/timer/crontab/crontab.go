// Package crontab parses cron expressions, and recognizes those that their author may have meant
// differently.
//
// Timers store their expression as text, so the meaning that Parse gives to a text must never change.
// An expression that invites another reading is instead kept from new timers, by Ambiguity.
package crontab

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	cron "github.com/netresearch/go-cron"
)

// parser reads the five fields of crontab(5) with an optional leading field for seconds, and
// descriptors such as @daily. February 29 can be eight years away.
var parser = cron.MustNewParser(
	cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor |
		cron.DowOrDom | cron.StepWildcard,
).WithMaxSearchYears(8)

// Parse returns the schedule of an expression. The caller sets its Location.
func Parse(expression string) (*cron.SpecSchedule, error) {
	if spec := read(expression); spec != nil {
		return spec, nil
	}
	return nil, explain(expression)
}

// read returns nil for an invalid expression. The library's errors speak of its own options, which a
// user cannot set, so explain finds the cause again.
func read(expression string) *cron.SpecSchedule {
	if strings.Contains(expression, "=") {
		return nil
	}
	schedule, err := parser.Parse(expression)
	if spec, ok := schedule.(*cron.SpecSchedule); ok && err == nil {
		return spec
	}
	return nil
}

// field describes one of the six fields.
type field struct{ name, values string }

var sixFields = []field{
	{"second", "0 to 59"}, {"minute", "0 to 59"}, {"hour", "0 to 23"}, {"day of month", "1 to 31"},
	{"month", "1 to 12 or JAN to DEC"}, {"day of week", "0 to 7 or SUN to SAT"},
}

// spacedOperator matches a comma, dash or slash with the spaces around it.
var spacedOperator = regexp.MustCompile(`\s*([,/-])\s*`)

// joined removes the spaces that split a field.
func joined(expression string) string { return spacedOperator.ReplaceAllString(expression, "$1") }

// explain says why an expression is invalid.
func explain(expression string) error {
	fields := strings.Fields(expression)
	switch {
	case len(expression) > cron.MaxSpecLength:
		return fmt.Errorf("cron is longer than %d bytes", cron.MaxSpecLength)
	case strings.Contains(expression, "="):
		return errors.New("cron must not name a time zone: use timeZone")
	case strings.HasPrefix(expression, "@every"):
		return errors.New(`cron must name times of the calendar, not an interval: "*/5 * * * *" is every five minutes`)
	case strings.Contains(expression, "@"):
		return errors.New("cron is invalid: with @ it must be exactly @hourly, @daily, @weekly, @monthly or @yearly")
	case beforeCommand(fields) != "":
		return fmt.Errorf("cron is invalid: it takes no command, because a timer pushes its payload; write %+q", beforeCommand(fields))
	case read(joined(expression)) != nil:
		return fmt.Errorf("cron is invalid: a field cannot contain spaces; did you mean %+q?", joined(expression))
	case hasYear(fields) && read(withoutYear(fields)) != nil:
		return fmt.Errorf("cron is invalid: there is no field for the year; for every year, write %+q", withoutYear(fields))
	case hasYear(fields):
		fields = fields[:len(fields)-1]
	case len(fields) != 5 && len(fields) != 6:
		return fmt.Errorf("cron is invalid: it needs 5 fields (minute, hour, day of month, month, day of week), "+
			"or 6 with the second in front, but has %d", len(fields))
	}
	for i, f := range sixFields[len(sixFields)-len(fields):] {
		alone := slices.Repeat([]string{"*"}, len(fields))
		alone[i] = fields[i]
		if read(strings.Join(alone, " ")) == nil {
			return fmt.Errorf("cron is invalid: the %s is %+.40q, but %s", f.name, fields[i], f.rule(fields[i]))
		}
	}
	return errors.New("cron is invalid: there is no field for the year")
}

// commandPath matches the start of a path. A slash before a digit is more likely a step.
var commandPath = regexp.MustCompile(`^[.~]*/[^\d]`)

// beforeCommand returns the expression of a crontab line that goes on with the path of a command, or "".
func beforeCommand(fields []string) string {
	if len(fields) < 6 || !slices.ContainsFunc(fields[5:], commandPath.MatchString) {
		return ""
	}
	if expression := strings.Join(fields[:5], " "); read(expression) != nil {
		return expression
	}
	return ""
}

var (
	relativeDay = regexp.MustCompile(`(?i)#|(^|,)(\d*[LW]|LW|L-\d+|(SUN|MON|TUE|WED|THU|FRI|SAT)L)($|,)`)
	hashed      = regexp.MustCompile(`(^|,)H($|[,/(])`)
)

// rule returns the rule that an invalid field has most likely broken.
func (f field) rule(text string) string {
	switch {
	case relativeDay.MatchString(text):
		return "L, W and # are not supported: fire on every day that may be the right one, and let the consumer check the date"
	case hashed.MatchString(text):
		return "H is not supported: choose a value from " + f.values
	case strings.Contains(text, "/"):
		return "a step must be a number above 0 that is smaller than its range, which lies within " + f.values
	}
	return "it must be *, or values from " + f.values + " with commas and dashes between them"
}
