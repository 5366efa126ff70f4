package remote

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// QueueCommand is given its subcommand restore, which does more than call the broker.
func QueueCommand(c *command.Console, restore *cli.Command) *cli.Command {
	return command.NewParent(c, "queue", "list, show, configure, purge, delete or restore queues",
		"Lists the queues, or works on one.", QueuesCommand(c, "queue list"), queueShowCommand(c),
		queueConfigureCommand(c), queuePurgeCommand(c), queueDeleteCommand(c), restore)
}

// findQueue reads a queue, and returns an error that names it if it does not exist.
func (r *Remote) findQueue(name string) (client.QueueDetail, error) {
	q, err := Request(r, r.QueueSummary, name)
	if lacksResource(err) {
		err = r.noSuchQueue(name)
	}
	return q, err
}

func (r *Remote) noSuchQueue(name string) error {
	return fmt.Errorf("%w%s", unknownQueueError(name), r.ephemeralHint(name))
}

// ephemeralHint returns a clause for a message about an unknown queue if an ephemeral one has its name, or else "".
func (r *Remote) ephemeralHint(name string) string {
	ctx, cancel := r.Context(0)
	defer cancel()
	if _, err := r.EphemeralDepth(ctx, name, ""); err != nil {
		return ""
	}
	return " (an ephemeral queue has that name, see queend ephemeral show)"
}

// unknownQueueError is the name of a queue that does not exist.
type unknownQueueError string

func (e unknownQueueError) Error() string { return fmt.Sprintf("queue %q does not exist", string(e)) }

func queueShowCommand(c *command.Console) *cli.Command {
	r := New(c, "queue show", "QUEUE", "show the totals, options and groups of a queue",
		"Shows the totals of a queue, the options that have an effect, and the groups that read it."+
			groupColumns.Help("Columns of the groups")+statuses.Help("Statuses"))
	return r.Action(1, 1, func() int {
		q, err := r.findQueue(r.Arg(0))
		if err != nil {
			return r.Failed(err)
		}
		groups, err := r.groupsOf(q.Name)
		if err != nil {
			return r.Failed(err)
		}
		report, err := r.backlogs(q.Name)
		if err != nil {
			return r.Failed(err)
		}
		losses := lossesOf(&report, q.Name)
		r.NotePauses()
		if r.JSON {
			rows := []any{}
			for _, g := range groups {
				rows = append(rows, groupJSON(g))
			}
			r.PrintJSON(map[string]any{
				"queue": q.Name, "offloadedBytes": q.OffloadedBytes, "createdAt": q.CreatedAt, "messages": q.Totals.Total, "pending": q.Totals.Pending, "processing": q.Totals.Processing,
				"deadLetters": q.Totals.DeadLetter, "retainedBytes": q.RetainedBytes, "options": q.Options, "groups": rows,
				"removedUnconsumed": losses,
			})
			return exit.OK
		}
		return r.printQueue(&q, groups, losses)
	})
}

func (r *Remote) printQueue(q *client.QueueDetail, groups []client.Group, losses []client.Loss) int {
	options, err := decodeOptions(q.Options)
	if err != nil {
		return r.Failed(err)
	}
	t := r.NewTable(nil)
	t.Row("queue", command.Bold.Cell(q.Name))
	t.Row("created", q.CreatedAt)
	t.Row("messages", fmt.Sprintf("%d (%s)", q.Totals.Total, command.FormatBytes(q.RetainedBytes)))
	if q.OffloadedBytes > 0 {
		t.Row("offloaded", command.FormatBytes(q.OffloadedBytes))
	}
	t.Row("pending", command.Highlight(command.Yellow, q.Totals.Pending))
	t.Row("processing", q.Totals.Processing)
	t.Row("dead letters", command.Highlight(command.Red, q.Totals.DeadLetter))
	t.Flush()
	for _, l := range losses {
		for line := range strings.SplitSeq(command.Paragraph(r.Width, "", describeLoss(l)), "\n") {
			r.Printf("%s\n", r.Paint(command.Red, line))
		}
	}

	r.Printf("\n")
	t = r.NewTable(command.Columns{{Name: "OPTION"}, {Name: "VALUE"}})
	for _, name := range command.OptionHelp.Names() {
		t.Row(name, options.inEffect(name))
	}
	t.Flush()

	if len(groups) == 0 {
		return exit.OK
	}
	r.Printf("\n")
	return r.printGroups(groups)
}

// groupsOf returns the groups that read a queue.
func (r *Remote) groupsOf(queue string) ([]client.Group, error) {
	all, err := Read(r, r.Groups)
	return slices.DeleteFunc(all, func(g client.Group) bool { return g.QueueName != queue }), err
}

func queueDeleteCommand(c *command.Console) *cli.Command {
	r := New(c, "queue delete", "QUEUE", "delete a queue with its messages and groups",
		`Deletes a queue with its messages, dead letters, options and the positions of its
groups. The next push or pop creates it again, with the default options. So does a
pending timer or delayed message, unless -timers cancels it. While those are pending,
an encrypted queue comes back encrypted.`+ConfirmHelp)
	var withTimers bool
	r.BoolFlag(&withTimers, "timers", "also cancel the timers and delayed messages, even if the queue does not exist")
	g := r.guard()
	return r.Action(1, 1, func() int {
		name := r.Arg(0)
		q, err := r.findQueue(name)
		missing := errors.Is(err, unknownQueueError(name))
		if err != nil && !missing {
			return r.Failed(err)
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
			return r.Failed(err)
		}
		plan := fmt.Sprintf("delete queue %q with %s (%d pending) and %s", name,
			command.Count(q.Totals.Total, "message"),
			q.Totals.Pending, command.Count(q.Totals.DeadLetter, "dead letter"))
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
			switch existed, err := Request(r, r.DeleteQueue, name); {
			case err != nil:
				return r.Failed(err)
			case !existed:
				return r.Failed(r.noSuchQueue(name))
			}
			return r.Result(report, "deleted queue %q", name)
		})
	})
}

func (r *Remote) deleteWithTimers(name string, report map[string]any) int {
	ctx, cancel := r.Context(0)
	defer cancel()
	existed, cancelled, err := r.DeleteQueueAndTimers(ctx, name)
	report["timersCancelled"] = cancelled
	switch {
	case err != nil:
		return r.Failed(err)
	case existed:
		return r.Result(report, "deleted queue %q, and cancelled %s", name, countTimers(cancelled))
	case cancelled > 0:
		return r.Result(report, "cancelled %s of queue %q, which does not exist", countTimers(cancelled), name)
	}
	return r.Failed(r.noSuchQueue(name))
}
