package remote

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

const applyDescription = `Makes queues, groups, filters, flow policies and cron timers match a file in YAML or
JSON, or with - the standard input:

  queues:
    emails:
      preset: jobs
      options: {leaseTime: 2m}
      groups:
        mailer:
          where: data.kind = 'digest'
          flow: {concurrency: 20, rate: 100}
      timers:
        daily: {cron: "0 9 * * *", timeZone: Europe/Rome, payload: {kind: digest}}

The whole file is checked before the first change. Queues, options, groups, filters,
policies and timers that it omits stay as they are, and no group is moved. A new group
starts at the oldest message, unless its "start" is "new" or a time. The first named
group of a job queue takes over the position of the default group instead.

Cron timers that the file omits are named. -prune removes those that apply has
scheduled, from the queues that the file names, and never those of applications.

-dry-run exits with 9 if the broker differs from the file. If a change makes the
broker remove messages, the command asks. Without a terminal it then needs -yes.`

// applyOptions holds the flags of apply. A file passes through applysyntax.go, which makes a tree of it,
// applyfile.go, which reads that with the help of applytree.go and applyyaml.go, and applyplan.go and applyprune.go,
// which compare it with the broker.
type applyOptions struct {
	*Remote
	consent *guard
	print   bool
	prune   bool
}

func ApplyCommand(c *command.Console) *cli.Command {
	o := &applyOptions{Remote: New(c, "apply", "[FILE]", "make queues, groups and timers match a file",
		applyDescription)}
	o.BoolFlag(&o.print, "print", "print the file that describes the broker")
	o.BoolFlag(&o.prune, "prune", "remove the timers of an earlier apply that the file omits")
	o.consent = o.guard()
	return o.Action(0, 1, o.run)
}

func (o *applyOptions) run() int {
	switch {
	case o.print == (len(o.Args) == 1):
		return o.UsageError(errors.New("give either a FILE to apply, or -print, which writes to the standard output"))
	case o.print && o.consent.dryRun:
		return o.UsageError(errors.New("-dry-run compares the broker with a FILE, so it does not go with -print"))
	case o.print && o.prune:
		return o.UsageError(errors.New("-prune removes what a FILE omits, so it does not go with -print"))
	case o.print:
		return o.printSetup()
	}
	wanted, err := o.parseFile()
	if err != nil {
		return o.UsageError(err)
	}
	steps, err := o.planSetup(wanted, o.prune)
	switch {
	case err != nil:
		return o.Failed(fmt.Errorf("nothing was changed: %w", err))
	case len(steps) == 0 && !o.JSON:
		o.Printf("nothing to change\n")
	case len(steps) > 0 && o.consent.dryRun:
		return o.preview(steps)
	}
	return o.take(steps)
}

func (o *applyOptions) preview(steps []step) int {
	code := exit.OK
	for _, s := range steps {
		s.DryRun = true
		o.Result(s, "would %s %s", s.Action, s.Text)
		if s.Action != actionClaim {
			code = exit.Drift
		}
	}
	return code
}

func (o *applyOptions) parseFile() (*setup, error) {
	if o.Arg(0) == "-" {
		return parseSetup(o.Stdin)
	}
	file, err := os.Open(o.Arg(0))
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // it was only read
	s, err := parseSetup(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.Arg(0), err)
	}
	return s, nil
}

// take asks once about all steps that remove messages, and then takes each step.
func (o *applyOptions) take(steps []step) int {
	var removals []string
	for _, s := range steps {
		if s.Removes {
			removals = append(removals, s.Action+" "+s.Text)
		}
	}
	if code := o.Confirm(o.consent.yes || removals == nil, strings.Join(removals, "; and ")); code != exit.OK {
		return code
	}
	for i, s := range steps {
		ctx, cancel := o.Context(0)
		err := s.send(ctx)
		cancel()
		if err != nil {
			code := o.Failed(atLine(s.Line, "cannot %s %s: %w", s.Action, command.Truncate(s.Text, 200), err))
			o.Note("stopped after %d of %s; fix the cause, and another run makes the rest",
				i, command.Count(len(steps), "change"))
			return code
		}
		o.Result(s, "%s %s", s.done(), s.Text)
	}
	return exit.OK
}

func (o *applyOptions) printSetup() int {
	s, err := o.readSetup()
	if err != nil {
		return o.Failed(err)
	}
	if o.JSON {
		o.PrintJSON(s)
		return exit.OK
	}
	text, err := formatSetup(s)
	if err != nil {
		return o.Failed(err)
	}
	o.Printf("%s", text)
	return exit.OK
}
