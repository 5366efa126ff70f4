package remote

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/state"
)

const configureDescription = `Changes the named options of a queue and keeps all others:

  queend queue configure orders leaseTime=2m retryLimit=5

A length of time is a span such as 500ms, 2m or 7d, or a number in the option's own
unit. A size is a number of bytes, or has a unit as in 512MiB.

-jobs sets the options for jobs that need no order, and NAME=VALUE overrules them:

  queend queue configure emails -create -jobs

If the change makes the broker remove stored messages, dead letters or results of jobs,
the command says so and asks. Without a terminal it then needs -yes.`

// configureOptions holds the flags of queue configure.
type configureOptions struct {
	*Remote
	consent *guard
	reset   []string
	create  bool
	jobs    bool
}

func queueConfigureCommand(c *command.Console) *cli.Command {
	o := &configureOptions{Remote: New(c, "queue configure", "QUEUE [NAME=VALUE...]", "change options of a queue",
		configureDescription+command.OptionHelp.Help("Options"))}
	o.ListFlag(&o.reset, "reset", "give the option `NAME` its default")
	o.BoolFlag(&o.create, "create", "create the queue if it does not exist")
	o.BoolFlag(&o.jobs, "jobs", "deliver in parallel, and retry each message 10 times with growing delays")
	o.consent = o.guard()
	return o.Action(1, math.MaxInt, o.run)
}

func (o *configureOptions) run() int {
	named, err := parseOptions(o.Args[1:], o.reset)
	if err == nil && len(named) == 0 && !o.create && !o.jobs {
		err = errors.New("name an option to change, such as leaseTime=2m; queend queue show prints them")
	}
	if err != nil {
		return o.UsageError(err)
	}
	before, err := o.current()
	if err != nil {
		return o.Failed(err)
	}
	config := client.QueueConfig{Queue: o.Arg(0), Options: named, Merge: true, DryRun: true}
	if o.jobs {
		config.Preset = state.PresetJobs
	}
	planned, err := o.configure(config, before)
	if err != nil {
		return o.Failed(err)
	}
	apply := func() int {
		config.DryRun = false
		done, err := o.configure(config, before)
		if err != nil {
			return o.Failed(err)
		}
		o.warn(done)
		return o.Result(done, "%s", done.describe("created", "changed", "nothing to change in"))
	}
	removals := planned.removals()
	if removals == "" && !o.consent.dryRun {
		return apply()
	}
	if o.consent.dryRun {
		o.warn(planned)
	}
	return o.consent.run(planned.describe("create", "change", "change nothing in")+removals, planned, apply)
}

// current returns the options of the queue, or nil if it is to be created.
func (o *configureOptions) current() (options, error) {
	q, err := o.findQueue(o.Arg(0))
	switch {
	case err == nil:
		return decodeOptions(q.Options)
	case !errors.Is(err, unknownQueueError(o.Arg(0))):
		return nil, err
	case !o.create:
		return nil, fmt.Errorf("%w; -create creates it", err)
	}
	return nil, nil
}

func (o *configureOptions) configure(config client.QueueConfig, before options) (*optionChange, error) {
	out, err := Request(o.Remote, o.Configure, config)
	if err != nil {
		return nil, err
	}
	after, err := decodeOptions(out.Options)
	change := &optionChange{
		Queue: config.Queue, DryRun: config.DryRun, Created: before == nil, Options: after, Warnings: out.Warnings, before: before,
		Changed: out.Changed,
	}
	if change.Created {
		set := append(options(config.Options).names(), out.Changed...)
		slices.Sort(set)
		change.Changed = slices.Compact(set)
	}
	return change, err
}

func (o *configureOptions) warn(change *optionChange) {
	for _, warning := range change.Warnings {
		o.Note("%s", warning)
	}
}

// optionChange is the outcome of a configure request, as -json prints it.
type optionChange struct {
	Queue    string   `json:"queue"`
	DryRun   bool     `json:"dryRun"`
	Created  bool     `json:"created"`
	Changed  []string `json:"changed"`
	Options  options  `json:"options"`
	Warnings []string `json:"warnings"`

	before options
}

// describe returns a sentence that starts with one of the given phrases.
func (c *optionChange) describe(create, change, keep string) string {
	var parts []string
	for _, name := range c.Changed {
		if c.Created {
			parts = append(parts, name+" "+c.Options.text(name))
		} else {
			parts = append(parts, fmt.Sprintf("%s from %s to %s", name, c.before.text(name), c.Options.text(name)))
		}
	}
	switch {
	case c.Created:
		return strings.TrimSuffix(fmt.Sprintf("%s queue %q: %s", create, c.Queue, strings.Join(parts, ", ")), ": ")
	case len(parts) == 0:
		return fmt.Sprintf("%s queue %q", keep, c.Queue)
	}
	return fmt.Sprintf("%s queue %q: %s", change, c.Queue, strings.Join(parts, ", "))
}

// removalRules lists the options that are limits beyond which the broker removes data,
// with the condition under which each applies.
var removalRules = []struct {
	limit, removes string
	applies        func(options) bool
}{
	{"retentionSeconds", "messages older than %s s, consumed or not", hasRetention},
	{"completedRetentionSeconds", "consumed messages older than %s s", hasRetention},
	{"maxWaitTimeSeconds", "messages older than %s s, consumed or not", always},
	{"deadLetterRetentionSeconds", "dead letters older than %s s", always},
	{"maxMessages", "the oldest messages while the backlog has more than %s", dropsOldest},
	{"maxBytes", "the oldest messages while the backlog has more than %s bytes", dropsOldest},
}

func always(options) bool         { return true }
func hasRetention(o options) bool { return o["retentionEnabled"] == true }
func dropsOldest(o options) bool  { return o["overflow"] == "dropOldest" }

// resultRetention returns the seconds for which results are kept. Unlike in removalRules, 0 stands for a default limit.
func (o options) resultRetention() int64 {
	stored := state.Options{ResultRetentionSeconds: o.number("resultRetentionSeconds")}
	return stored.ResultRetention() / state.Second
}

// removals returns the end of a sentence about the data that the change newly exposes to
// removal, or "" if it makes no limit stricter.
func (c *optionChange) removals() string {
	var losses []string
	for _, rule := range removalRules {
		old, limit := c.before.number(rule.limit), c.Options.number(rule.limit)
		if c.Created || limit == 0 || !rule.applies(c.Options) {
			continue
		}
		if old == 0 || !rule.applies(c.before) || limit < old {
			losses = append(losses, fmt.Sprintf(rule.removes, c.Options.text(rule.limit)))
		}
	}
	if kept := c.Options.resultRetention(); !c.Created && kept < c.before.resultRetention() {
		losses = append(losses, fmt.Sprintf("results of jobs older than %d s", kept))
	}
	if losses == nil {
		return ""
	}
	return ", so that the broker removes " + strings.Join(slices.Compact(losses), " and ")
}
