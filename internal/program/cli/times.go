package cli

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"queend/broker"
)

// timeHelp explains the values of flags that take a time.
const timeHelp = `

A TIME is a span before now, such as 90s, 1h30m or 2d, or a date or a time with
its zone, such as 2026-01-31 or 2026-01-31T09:30:00Z.`

var leadingDays = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?)d(.*)$`)

// parseSpan reads a length of time as time.ParseDuration does, with days of 24 hours
// as one more unit, and without a sign.
func parseSpan(text string) (time.Duration, error) {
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

// parseTime reads a time in one of the broker's formats, or a span before now, which
// may be written 1h, -1h or "1h ago".
func parseTime(text string, now time.Time) (time.Time, error) {
	if span, err := parseSpan(strings.TrimSuffix(strings.TrimPrefix(text, "-"), " ago")); err == nil {
		return now.Add(-span).Truncate(time.Millisecond), nil
	}
	if micros, ok := broker.ParseTime(text); ok {
		return time.UnixMicro(micros), nil
	}
	return time.Time{}, fmt.Errorf("%q is not a span such as 1h, a date, or a time with its zone such as 2026-01-31T09:30:00Z", text)
}

// timeFlag stores a time in *p, which stays zero without the flag.
func (cmd *command) timeFlag(p *time.Time, name, usage string) {
	cmd.eachFlag(name, usage, func(text string) (err error) {
		*p, err = parseTime(text, time.Now())
		return err
	})
}

// spanFlag stores a positive length of time in *p, whose current value is the default.
func (cmd *command) spanFlag(p *time.Duration, name, usage string) {
	cmd.eachFlag(name, usage, func(text string) (err error) {
		if *p, err = parseSpan(text); err == nil && *p == 0 {
			err = fmt.Errorf("%q is not a positive time", text)
		}
		return err
	})
}

// secondsFlag stores a number of seconds in *p. It reads a number as intFlag does, or a span.
func (cmd *command) secondsFlag(p *int, name, usage string) {
	cmd.eachFlag(name, usage, func(text string) error {
		if n, err := strconv.ParseInt(unpadded(text), 0, 0); err == nil {
			*p = int(n)
			return nil
		}
		span, err := parseSpan(text)
		if err != nil || span%time.Second != 0 {
			return errors.New("give whole seconds or a span of them, such as 30 or 2m")
		}
		*p = int(min(span/time.Second, math.MaxInt))
		return nil
	})
}

// dueTime holds the flags -delay and -at, which say when a message is delivered.
type dueTime struct {
	delay time.Duration
	at    time.Time
}

func (cmd *command) dueFlags() *dueTime {
	d := new(dueTime)
	cmd.spanFlag(&d.delay, "delay", "deliver after this `SPAN`, such as 90s or 2d")
	cmd.eachFlag("at", "deliver at this future `TIME` with its zone, such as 2026-01-31T09:30:00Z", func(text string) error {
		micros, ok := broker.ParseTime(text)
		if !ok {
			return fmt.Errorf("%q is not a date, or a time with its zone such as 2026-01-31T09:30:00Z; -delay takes a span", text)
		}
		// A mistyped year or zone would otherwise deliver the message at once.
		if d.at = time.UnixMicro(micros); time.Until(d.at) < 0 {
			return fmt.Errorf("%s has passed", formatTime(d.at))
		}
		return nil
	})
	return d
}

func (d *dueTime) check() error {
	if d.delay != 0 && !d.at.IsZero() {
		return errors.New("give either -delay or -at")
	}
	return nil
}
