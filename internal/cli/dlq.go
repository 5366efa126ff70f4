package cli

import (
	"cmp"
	"fmt"
	"math"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/exit"
)

const dlqDescription = `Works on the dead letters of a queue. list prints them, newest failure first.
replay moves them back to their partitions, oldest first. purge counts them, and
deletes them if -yes is given.`

func dlqCommand(c *console) *cli.Command {
	// The parent has the flags only for its help.
	parent := newDLQOptions(c, "dlq", "list, replay or purge dead letters")
	parent.spec.UsageText = "queend dlq list|replay|purge [flags] QUEUE"
	add := func(name, summary string, run func(*dlqOptions) int) {
		l := newDLQOptions(c, "dlq "+name, summary)
		parent.spec.Commands = append(parent.spec.Commands, l.action(1, 1, func() int {
			if err := cmp.Or(inRange("limit", l.limit, 0, math.MaxInt32), l.checkFlags(name)); err != nil {
				return l.usageError(err)
			}
			l.filter.Queue = l.arg(0)
			return run(l)
		}))
	}
	add("list", "list dead letters", (*dlqOptions).list)
	add("replay", "move dead letters back to their partitions", (*dlqOptions).replay)
	add("purge", "count dead letters; -yes deletes them", (*dlqOptions).purge)
	return parent.command.action(0, 0, func() int { return c.printUsage(parent.spec) })
}

func newDLQOptions(c *console, name, summary string) *dlqOptions {
	l := &dlqOptions{remote: c.newRemote(name, "QUEUE", summary, dlqDescription)}
	l.stringFlag(&l.filter.ConsumerGroup, "group", "select only this consumer group")
	l.stringFlag(&l.filter.Partition, "partition", "select only this partition")
	l.stringFlag(&l.filter.ErrorContains, "contains", "select only errors that contain this text")
	l.stringFlag(&l.filter.From, "from", "select only failures at or after this `TIME` (ISO 8601)")
	l.stringFlag(&l.filter.To, "to", "select only failures before this `TIME`")
	l.intFlag(&l.limit, "limit", "list, replay: maximum number; 0 means 100 for list and all for replay")
	l.boolFlag(&l.dryRun, "dry-run", "replay: only count the matches")
	l.boolFlag(&l.yes, "yes", "purge: really delete")
	return l
}

// dlqOptions holds the flags of a dlq subcommand.
type dlqOptions struct {
	*remote
	filter client.Filter
	limit  int
	dryRun bool
	yes    bool
}

// checkFlags rejects flags that the subcommand would ignore, because the user
// expects them to limit what it does.
func (l *dlqOptions) checkFlags(action string) error {
	foreign := map[string][]string{"list": {"dry-run", "yes"}, "replay": {"yes"}, "purge": {"dry-run", "limit"}}
	for _, name := range foreign[action] {
		if l.spec.IsSet(name) {
			return fmt.Errorf("-%s is no flag of %s", name, action)
		}
	}
	// An unset shell variable must not widen a purge or a replay to all dead letters.
	for _, name := range []string{"group", "partition", "contains", "from", "to"} {
		if action != "list" && l.spec.IsSet(name) && l.spec.String(name) == "" {
			return fmt.Errorf("-%s is empty; leave it out to %s regardless of it", name, action)
		}
	}
	return nil
}

// deadLetterPageSize is the number of dead letters in one request.
const deadLetterPageSize = 500

func (l *dlqOptions) list() int {
	left := l.limit
	if left <= 0 {
		left = 100
	}
	t := newTable(l.c.stdout, "FAILED", "PARTITION", "GROUP", "RETRIES", "TRANSACTION ID", "ERROR", "PAYLOAD")
	for at := 0; left > 0; {
		page, err := l.page(min(left, deadLetterPageSize), at)
		if err != nil {
			return l.failed(err)
		}
		for i := range page.Messages {
			d := &page.Messages[i]
			if l.json {
				l.printJSON(d)
				continue
			}
			t.row(d.FailedAt, d.Partition, d.ConsumerGroup, d.RetryCount, d.TransactionID, truncate(d.ErrorMessage, 60), payloadText(d.Data))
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
	if !l.json {
		t.flush()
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
	ctx, cancel := l.ctx(0)
	defer cancel()
	return l.DeadLetters(ctx, l.filter, limit, offset)
}

// replay moves pages until it has moved as many dead letters as matched at the start,
// or until a page moves none. It cannot run until the list is empty: rejected dead
// letters stay at its head, and replayed ones may fail and return.
func (l *dlqOptions) replay() int {
	var sum client.Replay
	p := l.c.progress()
	goal := int64(l.limit)
	for first := true; first || sum.Replayed < goal; first = false {
		limit := deadLetterPageSize
		if goal > 0 {
			limit = min(limit, int(goal-sum.Replayed))
		}
		page, err := l.replayPage(limit)
		if err != nil {
			p.end()
			return l.failed(fmt.Errorf("%w; %d were replayed before", err, sum.Replayed))
		}
		if first {
			sum.Matched = page.Matched
			if goal == 0 {
				goal = page.Matched
			}
		}
		sum.Replayed += page.Replayed
		sum.Duplicates, sum.Failed, sum.Remaining = page.Duplicates, page.Failed, page.Remaining
		p.update("%d of %d replayed", sum.Replayed, goal)
		if l.dryRun || page.Replayed == 0 {
			break
		}
	}
	p.end()
	if sum.Matched == 0 {
		l.explainNone()
	}
	switch {
	case l.json:
		l.printJSON(sum)
	case l.dryRun:
		fmt.Fprintf(l.c.stdout, "%d match\n", sum.Matched)
	default:
		fmt.Fprintf(l.c.stdout, "%d replayed, %d duplicates, %d failed, %d remain\n", sum.Replayed, sum.Duplicates, sum.Failed, sum.Remaining)
	}
	if sum.Failed > 0 {
		return exit.Failure
	}
	return exit.OK
}

func (l *dlqOptions) replayPage(limit int) (client.Replay, error) {
	ctx, cancel := l.ctx(0)
	defer cancel()
	return l.Replay(ctx, l.filter, limit, l.dryRun)
}

func (l *dlqOptions) purge() int {
	ctx, cancel := l.ctx(0)
	defer cancel()
	if !l.yes {
		page, err := l.DeadLetters(ctx, l.filter, 1, 0)
		if err != nil {
			return l.failed(err)
		}
		if page.TotalCount == 0 {
			l.explainNone()
		}
		if l.json {
			l.printJSON(map[string]any{"matched": page.TotalCount, "deleted": 0})
		} else {
			fmt.Fprintf(l.c.stdout, "%d would be deleted; add -yes to do it\n", page.TotalCount)
		}
		return exit.OK
	}
	n, err := l.Purge(ctx, l.filter)
	if err != nil {
		return l.failed(err)
	}
	if n == 0 {
		l.explainNone()
	}
	if l.json {
		l.printJSON(map[string]any{"deleted": n})
	} else {
		fmt.Fprintf(l.c.stdout, "%d deleted\n", n)
	}
	return exit.OK
}
