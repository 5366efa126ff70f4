package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/exit"
)

func queueCommand(c *console) *cli.Command {
	return c.newParent("queue", "list, show, configure, purge or delete queues", "Lists the queues, or works on one.",
		queuesCommand(c, "queue list"), queueShowCommand(c), queueConfigureCommand(c), queuePurgeCommand(c), queueDeleteCommand(c))
}

// findQueue reads a queue, and returns an error that names it if it does not exist.
func (r *remote) findQueue(name string) (client.QueueDetail, error) {
	q, err := request(r, r.QueueSummary, name)
	if errors.Is(err, client.ErrNotFound) {
		err = unknownQueueError(name)
	}
	return q, err
}

// unknownQueueError is the name of a queue that does not exist.
type unknownQueueError string

func (e unknownQueueError) Error() string { return fmt.Sprintf("queue %q does not exist", string(e)) }

func queueShowCommand(c *console) *cli.Command {
	r := c.newRemote("queue show", "QUEUE", "show the totals, options and groups of a queue",
		"Shows the totals of a queue, the options that have an effect, and the groups that read it."+
			groupColumns.help("Columns of the groups")+statuses.help("Statuses"))
	return r.action(1, 1, func() int {
		q, err := r.findQueue(r.arg(0))
		if err != nil {
			return r.failed(err)
		}
		groups, err := r.groupsOf(q.Name)
		if err != nil {
			return r.failed(err)
		}
		r.notePauses()
		if r.json {
			rows := []any{}
			for _, g := range groups {
				rows = append(rows, groupJSON(g))
			}
			r.printJSON(map[string]any{
				"queue": q.Name, "createdAt": q.CreatedAt, "messages": q.Totals.Total, "pending": q.Totals.Pending, "processing": q.Totals.Processing,
				"deadLetters": q.Totals.DeadLetter, "retainedBytes": q.RetainedBytes, "options": q.Options, "groups": rows,
				"removedUnconsumed": r.lossesOf(q.Name),
			})
			return exit.OK
		}
		return r.printQueue(&q, groups)
	})
}

func (r *remote) printQueue(q *client.QueueDetail, groups []client.Group) int {
	options, err := decodeOptions(q.Options)
	if err != nil {
		return r.failed(err)
	}
	t := r.c.newTable(nil)
	t.row("queue", styled{bold, q.Name})
	t.row("created", q.CreatedAt)
	t.row("messages", fmt.Sprintf("%d (%s)", q.Totals.Total, formatBytes(q.RetainedBytes)))
	t.row("pending", highlight(yellow, q.Totals.Pending))
	t.row("processing", q.Totals.Processing)
	t.row("dead letters", highlight(red, q.Totals.DeadLetter))
	t.flush()
	for _, l := range r.lossesOf(q.Name) {
		for line := range strings.SplitSeq(paragraph(r.c.width, "", describeLoss(l)), "\n") {
			r.c.printf("%s\n", r.c.paint(red, line))
		}
	}

	r.c.printf("\n")
	t = r.c.newTable(columns{{name: "OPTION"}, {name: "VALUE"}})
	for _, name := range optionHelp.names() {
		t.row(name, options.inEffect(name))
	}
	t.flush()

	if len(groups) > 0 {
		r.c.printf("\n")
		r.printGroups(groups)
	}
	return exit.OK
}

// groupsOf returns the groups that read a queue.
func (r *remote) groupsOf(queue string) ([]client.Group, error) {
	all, err := read(r, r.Groups)
	return slices.DeleteFunc(all, func(g client.Group) bool { return g.QueueName != queue }), err
}

func queueDeleteCommand(c *console) *cli.Command {
	r := c.newRemote("queue delete", "QUEUE", "delete a queue with its messages and groups",
		`Deletes a queue with its messages, dead letters, options and the positions of its
groups. The next push or pop creates it again, with the default options. So does a
pending timer or delayed message, unless -timers cancels it. While those are pending,
an encrypted queue comes back encrypted.`+confirmHelp)
	var withTimers bool
	r.boolFlag(&withTimers, "timers", "also cancel the timers and delayed messages, even if the queue does not exist")
	g := r.guard()
	return r.action(1, 1, func() int {
		name := r.arg(0)
		q, err := r.findQueue(name)
		missing := errors.Is(err, unknownQueueError(name))
		if err != nil && !missing {
			return r.failed(err)
		}
		timers, found := r.pendingTimers(name)
		if !withTimers {
			consequence := "the next that is due will create the queue again, with the default options"
			if timers.EncryptionEnabled {
				consequence += " but still encrypted"
			}
			r.noteTimersStay(name, timers.Timers, consequence)
		}
		if missing && (!withTimers || !found) {
			return r.failed(err)
		}
		plan := fmt.Sprintf("delete queue %q with %s (%d pending) and %s",
			name, count(q.Totals.Total, "message"), q.Totals.Pending, count(q.Totals.DeadLetter, "dead letter"))
		report := map[string]any{
			"queue": name, "dryRun": g.dryRun, "messages": q.Totals.Total, "pending": q.Totals.Pending, "deadLetters": q.Totals.DeadLetter,
		}
		if withTimers {
			report["timersCancelled"] = timers.Timers
			return g.run(plan+", and cancel "+countTimers(timers.Timers), report, func() int { return r.deleteWithTimers(name, report) })
		}
		if found {
			report["timersRemaining"] = timers.Timers
		}
		return g.run(plan, report, func() int {
			switch existed, err := request(r, r.DeleteQueue, name); {
			case err != nil:
				return r.failed(err)
			case !existed:
				return r.failed(unknownQueueError(name))
			}
			return r.result(report, "deleted queue %q", name)
		})
	})
}

func (r *remote) deleteWithTimers(name string, report map[string]any) int {
	ctx, cancel := r.ctx(0)
	defer cancel()
	existed, cancelled, err := r.DeleteQueueAndTimers(ctx, name)
	report["timersCancelled"] = cancelled
	switch {
	case err != nil:
		return r.failed(err)
	case existed:
		return r.result(report, "deleted queue %q, and cancelled %s", name, countTimers(cancelled))
	case cancelled > 0:
		return r.result(report, "cancelled %s of queue %q, which does not exist", countTimers(cancelled), name)
	}
	return r.failed(unknownQueueError(name))
}
