package cli

import (
	"github.com/urfave/cli/v3"

	"queend/internal/program/exit"
)

// The meanings of columns that several tables have.
const (
	messagesMeaning   = "stored messages, including those that were consumed"
	pendingMeaning    = "messages that the slowest group has still to receive"
	processingMeaning = "messages that workers hold under a lease"
	sizeMeaning       = "the size of the stored messages"
)

var queueColumns = columns{
	{"QUEUE", "the name of the queue"},
	{"PARTITIONS", "the number of its partitions"},
	{"MESSAGES", messagesMeaning},
	{"PENDING", pendingMeaning},
	{"PROCESSING", processingMeaning},
	{"SIZE", sizeMeaning},
}

var partitionColumns = columns{
	{"PARTITION", "the name of the partition"},
	{"MESSAGES", messagesMeaning},
	{"PENDING", pendingMeaning},
	{"PROCESSING", processingMeaning},
	{"DEAD", "dead letters"},
	{"NEWEST", "when the last message was pushed"},
}

// queuesCommand returns the command that is called both "queues" and "queue list".
func queuesCommand(c *console, name string) *cli.Command {
	r := c.newRemote(name, "[QUEUE]", "list queues or partitions",
		"Lists all queues, or the partitions of QUEUE."+queueColumns.help("Columns")+partitionColumns.help("Columns with QUEUE"))
	return r.action(0, 1, func() int {
		if len(r.args) == 1 {
			return r.partitions(r.arg(0))
		}
		ctx, cancel := r.ctx(0)
		defer cancel()
		all, err := r.Queues(ctx)
		if err != nil {
			return r.failed(err)
		}
		if len(all) == 0 {
			r.note("the broker has no queues")
		}
		r.notePauses()
		if r.json {
			for _, q := range all {
				r.printJSON(map[string]any{
					"queue": q.Name, "namespace": q.Namespace, "task": q.Task, "partitions": q.Partitions,
					"messages": q.Messages.Total, "pending": q.Messages.Pending, "processing": q.Messages.Processing,
					"retainedBytes": q.RetainedBytes,
				})
			}
			return exit.OK
		}
		t := c.newTable(queueColumns)
		for _, q := range all {
			t.row(q.Name, detail{q.Partitions}, q.Messages.Total, highlight(yellow, q.Messages.Pending), q.Messages.Processing,
				detail{formatBytes(q.RetainedBytes)})
		}
		t.flush()
		return exit.OK
	})
}

func (r *remote) partitions(queue string) int {
	ctx, cancel := r.ctx(0)
	defer cancel()
	q, err := r.Queue(ctx, queue)
	if err != nil {
		return r.queueFailed(queue, err)
	}
	if len(q.Partitions) == 0 {
		r.note("no partitions in queue %q", queue)
	}
	r.notePauses()
	if r.json {
		for _, p := range q.Partitions {
			r.printJSON(map[string]any{
				"queue": q.Name, "partition": p.Name, "partitionId": p.ID, "messages": p.Stats.Total,
				"pending": p.Stats.Pending, "processing": p.Stats.Processing, "deadLetters": p.Stats.DeadLetter,
				"oldest": p.OldestMessage, "newest": p.NewestMessage,
			})
		}
		return exit.OK
	}
	t := r.c.newTable(partitionColumns)
	for _, p := range q.Partitions {
		newest := "-"
		if p.NewestMessage != nil {
			newest = *p.NewestMessage
		}
		t.row(p.Name, p.Stats.Total, highlight(yellow, p.Stats.Pending), p.Stats.Processing, highlight(red, p.Stats.DeadLetter),
			detail{newest})
	}
	t.flush()
	return exit.OK
}
