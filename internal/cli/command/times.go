package command

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"queend/internal/queue/consume"
)

// TimeHelp explains the values of flags that take a time.
const TimeHelp = `

A TIME is a span before now, such as 90s, 1h30m or 2d, or a date or a time with
its zone, such as 2026-01-31 or 2026-01-31T09:30:00Z.`

var leadingDays = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?)d(.*)$`)

// ParseSpan reads a length of time as time.ParseDuration does, with days of 24 hours
// as one more unit, and without a sign.
func ParseSpan(text string) (time.Duration, error) {
	invalid := fmt.Errorf("%q is not a span of time such as 90s, 1h30m or 2d", text)
	days, rest := "0", text
	if m := leadingDays.FindStringSubmatch(text); m != nil {
		if days, rest = m[1], m[2]; rest == "" {
			rest = "0s"
		}
	}
	hours, daysErr := time.ParseDuration(days + "h")
	span, err := time.ParseDuration(rest)
	// A bare 0 is refused like any other number without a unit: as a time, it would mean
	// now to the parser, and the beginning to most people.
	if daysErr != nil || err != nil || rest == "0" || strings.ContainsAny(text, "+-") || hours > (math.MaxInt64-span)/24 {
		return 0, invalid
	}
	return 24*hours + span, nil
}

// spelledOut matches a span such as "10 minutes ago". The first letter of each unit is its abbreviation.
var spelledOut = regexp.MustCompile(`^([0-9.]+) (?:(s)econd|(m)inute|(h)our|(d)ay)s? ago$`)

// ParseTime reads a time in one of the broker's formats, or a span before now, which
// may be written 1h, -1h, "1h ago" or "1 hour ago".
func ParseTime(text string, now time.Time) (time.Time, error) {
	short := spelledOut.ReplaceAllString(text, "$1$2$3$4$5")
	if span, err := ParseSpan(strings.TrimSuffix(strings.TrimPrefix(short, "-"), " ago")); err == nil {
		return now.Add(-span).Truncate(time.Millisecond), nil
	}
	if micros, ok := consume.ParseTime(text); ok {
		return time.UnixMicro(micros), nil
	}
	return time.Time{}, fmt.Errorf("%q is not a span such as 1h, a date, or a time with its zone such as 2026-01-31T09:30:00Z", text)
}

// TimeFlag stores a time in *p, which stays zero without the flag.
func (cmd *Command) TimeFlag(p *time.Time, name, usage string) {
	cmd.EachFlag(name, usage, func(text string) (err error) {
		*p, err = ParseTime(text, time.Now())
		return err
	})
}

// SpanFlag stores a positive length of time in *p, whose current value is the default.
func (cmd *Command) SpanFlag(p *time.Duration, name, usage string) {
	cmd.EachFlag(name, usage, func(text string) (err error) {
		if *p, err = ParseSpan(text); err == nil && *p == 0 {
			err = fmt.Errorf("%q is not a positive time", text)
		}
		return err
	})
}

// SecondsFlag stores a number of seconds in *p. It reads a number as IntFlag does, or a span.
func (cmd *Command) SecondsFlag(p *int, name, usage string) {
	cmd.EachFlag(name, usage, func(text string) error {
		if n, err := strconv.ParseInt(Unpadded(text), 0, 0); err == nil {
			*p = int(n)
			return nil
		}
		span, err := ParseSpan(text)
		if err != nil || span%time.Second != 0 {
			return errors.New("give whole seconds or a span of them, such as 30 or 2m")
		}
		*p = int(min(span/time.Second, math.MaxInt))
		return nil
	})
}

// DueTime holds the flags -delay and -at, which say when a message is delivered.
type DueTime struct {
	Delay time.Duration
	At    time.Time
}

// DueFlags adds -delay and -at.
func (cmd *Command) DueFlags() *DueTime {
	d := new(DueTime)
	cmd.SpanFlag(&d.Delay, "delay", "deliver after this `SPAN`, such as 90s or 2d")
	cmd.EachFlag("at", "deliver at this future `TIME` with its zone, such as 2026-01-31T09:30:00Z", func(text string) error {
		micros, ok := consume.ParseTime(text)
		if !ok {
			return fmt.Errorf("%q is not a date, or a time with its zone such as 2026-01-31T09:30:00Z; -delay takes a span", text)
		}
		// A mistyped year or zone would otherwise deliver the message at once.
		if d.At = time.UnixMicro(micros); time.Until(d.At) < 0 {
			return fmt.Errorf("%s has passed", FormatTime(d.At))
		}
		return nil
	})
	return d
}

// Check returns an error if both flags were given.
func (d *DueTime) Check() error {
	if d.Delay != 0 && !d.At.IsZero() {
		return errors.New("give either -delay or -at")
	}
	return nil
}
