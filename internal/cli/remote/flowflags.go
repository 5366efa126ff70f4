package remote

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"queend/client"
	"queend/internal/cli/command"
)

// limitFlags are the flags for one set of limits: those of a group, of each key or of one key. A field is nil
// unless its flag was given.
type limitFlags struct {
	cmd    *command.Command
	prefix string

	concurrency, messages, perSeconds, burst, weight *int64
}

// limitFlags adds the flags. whose names the owner of the limits in the help.
func (r *Remote) limitFlags(prefix, whose string) *limitFlags {
	f := &limitFlags{cmd: r.Command, prefix: prefix}
	f.addNumber(&f.concurrency, "concurrency", "let "+whose+" lease at most `N` jobs or ordered partitions")
	f.addNumber(&f.messages, "rate", "deliver at most `N` messages to "+whose+" in each period")
	r.EachFlag(prefix+"per", "the `SPAN` of that period, up to 1h (at first 1s)", func(text string) error {
		span, err := command.ParseSpan(text)
		if err == nil && (span == 0 || span%time.Second != 0) {
			err = fmt.Errorf("%q is not a whole number of seconds above 0", text)
		}
		f.perSeconds = new(int64(span / time.Second))
		return err
	})
	f.addNumber(&f.burst, "burst", "let that rate save up `N` messages (at first one second's worth)")
	return f
}

func (f *limitFlags) addWeight(whose string) {
	f.addNumber(&f.weight, "weight", "give "+whose+" `N` shares of the deliveries")
}

func (f *limitFlags) addNumber(p **int64, name, usage string) {
	f.cmd.EachFlag(f.prefix+name, usage, func(text string) error {
		n, err := strconv.ParseUint(text, 10, 63)
		if err != nil {
			return errors.New("it must be a whole number of 0 or more")
		}
		*p = new(int64(n))
		return nil
	})
}

func (f *limitFlags) given() bool { return *f != limitFlags{cmd: f.cmd, prefix: f.prefix} }

// apply changes the limits that the flags name, and keeps the others. The broker checks the ranges.
func (f *limitFlags) apply(l *client.KeyLimits) error {
	rate := &l.Rate
	if rate.Burst == defaultBurst(*rate) {
		rate.Burst = 0 // the broker has probably filled it in, so it follows a new rate
	}
	for field, value := range map[*int64]*int64{
		&l.Concurrency: f.concurrency, &l.Weight: f.weight,
		&rate.Messages: f.messages, &rate.PerSeconds: f.perSeconds, &rate.Burst: f.burst,
	} {
		if value != nil {
			*field = *value
		}
	}
	if rate.Messages > 0 {
		return nil
	}
	if f.perSeconds != nil || f.burst != nil {
		return fmt.Errorf("-%[1]sper and -%[1]sburst belong to a rate, so they need -%[1]srate", f.prefix)
	}
	*rate = client.Rate{}
	return nil
}

func defaultBurst(r client.Rate) int64 { return max(r.Messages/max(r.PerSeconds, 1), 1) }
