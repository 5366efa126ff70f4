package remote

import (
	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// The meanings of columns that several tables have.
const (
	messagesMeaning   = "stored messages, including those that were consumed"
	pendingMeaning    = "messages that the slowest group has still to complete"
	processingMeaning = "messages that workers hold under a lease"
	sizeMeaning       = "the size of the stored messages"
)

var queueColumns = command.Columns{
	{"QUEUE", "the name of the queue"},
	{"PARTITIONS", "the number of its partitions"},
	{"MESSAGES", messagesMeaning},
	{"PENDING", pendingMeaning},
	{"PROCESSING", processingMeaning},
	{"SIZE", sizeMeaning},
}

var partitionColumns = command.Columns{
	{"PARTITION", "the name of the partition"},
	{"MESSAGES", messagesMeaning},
	{"PENDING", pendingMeaning},
	{"PROCESSING", processingMeaning},
	{"DEAD", "dead letters"},
	{"NEWEST", "when the last message was pushed"},
}

// QueuesCommand returns the command that is called both "queues" and "queue list".
func QueuesCommand(c *command.Console, name string) *cli.Command {
	r := New(c, name, "[QUEUE]", "list queues or partitions",
		"Lists all queues, or the partitions of QUEUE."+queueColumns.Help("Columns")+partitionColumns.Help("Columns with QUEUE"))
	return r.Action(0, 1, func() int {
		if len(r.Args) == 1 {
			return r.partitions(r.Arg(0))
		}
		all, err := Read(r, r.Queues)
		if err != nil {
			return r.Failed(err)
		}
		if len(all) == 0 {
			r.Note("the broker has no queues")
		}
		r.NotePauses()
		if r.JSON {
			for _, q := range all {
				r.PrintJSON(map[string]any{
					"queue": q.Name, "namespace": q.Namespace, "task": q.Task, "partitions": q.Partitions,
					"messages": q.Messages.Total, "pending": q.Messages.Pending, "processing": q.Messages.Processing,
					"retainedBytes": q.RetainedBytes,
				})
			}
			return exit.OK
		}
		t := c.NewTable(queueColumns)
		for _, q := range all {
			t.Row(q.Name, command.Detail(q.Partitions), q.Messages.Total, command.Highlight(command.Yellow, q.Messages.Pending), q.Messages.Processing,
				command.Detail(command.FormatBytes(q.RetainedBytes)))
		}
		t.Flush()
		return exit.OK
	})
}

func (r *Remote) partitions(queue string) int {
	q, err := Request(r, r.Queue, queue)
	if err != nil {
		return r.QueueFailed(queue, err)
	}
	if len(q.Partitions) == 0 {
		r.Note("no partitions in queue %q", queue)
	}
	r.NotePauses()
	if r.JSON {
		for _, p := range q.Partitions {
			r.PrintJSON(map[string]any{
				"queue": q.Name, "partition": p.Name, "partitionId": p.ID, "messages": p.Stats.Total,
				"pending": p.Stats.Pending, "processing": p.Stats.Processing, "deadLetters": p.Stats.DeadLetter,
				"oldest": p.OldestMessage, "newest": p.NewestMessage,
			})
		}
		return exit.OK
	}
	t := r.NewTable(partitionColumns)
	for _, p := range q.Partitions {
		newest := "-"
		if p.NewestMessage != nil {
			newest = *p.NewestMessage
		}
		t.Row(p.Name, p.Stats.Total, command.Highlight(command.Yellow, p.Stats.Pending), p.Stats.Processing, command.Highlight(command.Red, p.Stats.DeadLetter),
			command.Detail(newest))
	}
	t.Flush()
	return exit.OK
}
