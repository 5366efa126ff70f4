package remote

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

const dlqDescription = `Works on the dead letters of a queue. list prints them, newest failure first.
replay moves them back to their partitions, oldest first. purge counts them, and
deletes them if -yes is given.

A replayed message reaches every group, also those that had completed it, unless
-only-group is given. -id replays one dead letter, and -payload corrects it:

  queend dlq replay orders -id order-7 -payload '{"eur":12}' -only-group`

var deadLetterColumns = command.Columns{
	{"FAILED", "when the group gave up on the message"},
	{"PARTITION", "the partition that it came from"},
	{"GROUP", "the group that gave up"},
	{"RETRIES", "the failures that were retried before"},
	{"TRANSACTION ID", "the id of the message"},
	{"PRIORITY", "shown if a message has one above 0"},
	{"ERROR", "the first 60 characters of the worker's error"},
	{"PAYLOAD", "the first 100 characters; -json prints all"},
}

func DLQCommand(c *command.Console) *cli.Command {
	// The parent has the flags only for its help.
	parent := newDLQOptions(c, "dlq", "list, replay or purge dead letters")
	parent.Spec.UsageText = "queend dlq list|replay|purge [flags] QUEUE"
	add := func(name, summary string, run func(*dlqOptions) int) {
		l := newDLQOptions(c, "dlq "+name, summary)
		parent.Spec.Commands = append(parent.Spec.Commands, l.Action(1, 1, func() int {
			if err := cmp.Or(command.InRange("limit", l.limit, 0, math.MaxInt32), l.checkFlags(name)); err != nil {
				return l.UsageError(err)
			}
			l.filter.Queue, l.filter.From, l.filter.To = l.Arg(0), absoluteTime(l.filter.From), absoluteTime(l.filter.To)
			return run(l)
		}))
	}
	add("list", "list dead letters", (*dlqOptions).list)
	add("replay", "move dead letters back to their partitions", (*dlqOptions).replay)
	add("purge", "count dead letters; -yes deletes them", (*dlqOptions).purge)
	return parent.Command.Action(0, 0, func() int { return command.PrintUsage(c, parent.Spec) })
}

func newDLQOptions(c *command.Console, name, summary string) *dlqOptions {
	l := &dlqOptions{Remote: New(c, name, "QUEUE", summary, dlqDescription+command.TimeHelp+deadLetterColumns.Help("Columns of list"))}
	l.StringFlag(&l.filter.ConsumerGroup, "group", "select only this consumer group")
	l.StringFlag(&l.filter.Partition, "partition", "select only this partition, or this pool of jobs")
	l.StringFlag(&l.filter.ErrorContains, "contains", "select only errors that contain this text")
	l.StringFlag(&l.filter.From, "from", "select only failures at or after this `TIME`")
	l.StringFlag(&l.filter.To, "to", "select only failures before this `TIME`")
	l.IntFlag(&l.limit, "limit", "list, replay: maximum number; 0 means 100 for list and all for replay")
	l.BoolFlag(&l.dryRun, "dry-run", "replay, purge: only count the matches")
	l.BoolFlag(&l.onlyGroup, "only-group", "replay: deliver each message only to the group that gave up on it")
	l.StringFlag(&l.id, "id", "replay: select the one dead letter with this transaction `ID`, or id of its own")
	l.StringFlag(&l.payload, "payload", "replay: give one dead letter this `JSON` payload; @FILE reads a file, - the standard input")
	l.BoolFlag(&l.yes, "yes", "purge: really delete")
	return l
}

// absoluteTime turns a span before now into a time, and leaves it to the broker to
// refuse a text that is no time.
func absoluteTime(text string) string {
	if t, err := command.ParseTime(text, time.Now()); err == nil {
		return command.FormatTime(t)
	}
	return text
}

// dlqOptions holds the flags of a dlq subcommand.
type dlqOptions struct {
	*Remote
	filter client.Filter
	limit  int
	dryRun bool
	yes    bool

	onlyGroup   bool
	id, payload string
}

// checkFlags rejects flags that the subcommand would ignore, because the user
// expects them to limit what it does.
func (l *dlqOptions) checkFlags(action string) error {
	foreign := map[string][]string{
		"list": {"dry-run", "yes", "only-group", "id", "payload"}, "purge": {"limit", "only-group", "id", "payload"},
	}
	for _, name := range foreign[action] {
		if l.Spec.IsSet(name) {
			return fmt.Errorf("dlq %s does not take -%s", action, name)
		}
	}
	switch {
	case action == "replay" && l.Spec.IsSet("yes"):
		return errors.New("dlq replay does not ask, so leave out -yes; -dry-run shows what it would do")
	case action == "purge" && l.Spec.IsSet("dry-run") && l.yes:
		return errors.New("give either -dry-run or -yes")
	}
	// An unset shell variable must not widen a purge or a replay to all dead letters.
	for _, name := range []string{"group", "partition", "contains", "from", "to"} {
		if action != "list" && l.Spec.IsSet(name) && l.Spec.String(name) == "" {
			return fmt.Errorf("-%s is empty; leave it out to %s regardless of it", name, action)
		}
	}
	return l.NotEmpty("id", "payload")
}

// DeadLetterPageSize is the number of dead letters in one request.
const DeadLetterPageSize = 500

func (l *dlqOptions) list() int {
	left := l.limit
	if left <= 0 {
		left = 100
	}
	t := l.NewTable(deadLetterColumns)
	for at := 0; left > 0; {
		page, err := l.page(min(left, DeadLetterPageSize), at)
		if err != nil {
			return l.Failed(err)
		}
		for i := range page.Messages {
			d := &page.Messages[i]
			if l.JSON {
				l.PrintJSON(d)
				continue
			}
			failure := d.ErrorMessage
			if d.LastError != "" {
				failure += ": " + d.LastError
			}
			t.Row(command.Detail(d.FailedAt), d.Partition, d.ConsumerGroup, command.Detail(d.RetryCount),
				d.TransactionID, command.Optional(d.Priority), command.Excerpt(command.Red.Cell(command.Truncate(failure, 60))),
				command.Excerpt(command.PayloadText(d.Data)))
		}
		at += len(page.Messages)
		left -= len(page.Messages)
		if len(page.Messages) == 0 || int64(at) >= page.TotalCount {
			if at == 0 {
				l.explainNone()
				return exit.Empty
			}
			break
		}
	}
	if !l.JSON {
		t.Flush()
	}
	return exit.OK
}

// explainNone reports why no dead letter was found.
func (l *dlqOptions) explainNone() {
	things := "dead letters"
	if l.filter != (client.Filter{Queue: l.filter.Queue}) {
		things = "matching dead letters"
	}
	l.explainEmpty(things, l.filter.Queue, "")
}

func (l *dlqOptions) page(limit, offset int) (client.DeadLetters, error) {
	ctx, cancel := l.Context(0)
	defer cancel()
	return l.DeadLetters(ctx, l.filter, limit, offset)
}

func (l *dlqOptions) purge() int {
	ctx, cancel := l.Context(0)
	defer cancel()
	if !l.yes {
		page, err := l.DeadLetters(ctx, l.filter, 1, 0)
		if err != nil {
			return l.Failed(err)
		}
		if page.TotalCount == 0 {
			l.explainNone()
		}
		if l.JSON {
			l.PrintJSON(map[string]any{"matched": page.TotalCount, "deleted": 0})
		} else if l.dryRun {
			fmt.Fprintf(l.Stdout, "%d would be deleted\n", page.TotalCount)
		} else {
			fmt.Fprintf(l.Stdout, "%d would be deleted; add -yes to do it\n", page.TotalCount)
		}
		return exit.OK
	}
	n, err := l.Purge(ctx, l.filter)
	if err != nil {
		return l.Failed(err)
	}
	if n == 0 {
		l.explainNone()
	}
	if l.JSON {
		l.PrintJSON(map[string]any{"deleted": n})
	} else {
		fmt.Fprintf(l.Stdout, "%d deleted\n", n)
	}
	return exit.OK
}
