package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/exit"
)

func queuesCommand(c *console) *cli.Command {
	r := c.newRemote("queues", "[QUEUE]", "list queues or partitions", "Lists all queues, or the partitions of QUEUE.")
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
		t := newTable(c.stdout, "QUEUE", "PARTITIONS", "MESSAGES", "PENDING", "PROCESSING", "SIZE")
		for _, q := range all {
			t.row(q.Name, q.Partitions, q.Messages.Total, q.Messages.Pending, q.Messages.Processing, formatBytes(q.RetainedBytes))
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
	t := newTable(r.c.stdout, "PARTITION", "MESSAGES", "PENDING", "PROCESSING", "DEAD", "NEWEST")
	for _, p := range q.Partitions {
		newest := "-"
		if p.NewestMessage != nil {
			newest = *p.NewestMessage
		}
		t.row(p.Name, p.Stats.Total, p.Stats.Pending, p.Stats.Processing, p.Stats.DeadLetter, newest)
	}
	t.flush()
	return exit.OK
}

func groupsCommand(c *console) *cli.Command {
	r := c.newRemote("groups", "", "list consumer groups and their lag", "Lists the consumer groups with their lag, one line per group and queue.")
	var queue, group string
	r.stringFlag(&queue, "queue", "list only the groups of this queue")
	r.stringFlag(&group, "group", "list only this group")
	return r.action(0, 0, func() int {
		ctx, cancel := r.ctx(0)
		defer cancel()
		all, err := r.Groups(ctx)
		if err != nil {
			return r.failed(err)
		}
		all = slices.DeleteFunc(all, func(g client.Group) bool {
			return queue != "" && g.QueueName != queue || group != "" && g.Name != group
		})
		things := "groups"
		if group != "" {
			things = fmt.Sprintf("group %q", group)
		}
		switch {
		case len(all) > 0:
			r.notePauses()
		case queue != "":
			r.explainEmpty(things, queue, "")
		default:
			r.note("the broker has no %s", things)
			r.notePauses()
		}
		t := newTable(c.stdout, "GROUP", "QUEUE", "CURSORS", "BEHIND", "LAG", "AGE", "WAITING", "STATE", "STARTS")
		for _, g := range all {
			if r.json {
				r.printJSON(map[string]any{
					"group": g.Name, "queue": g.QueueName, "cursors": g.PartitionCursors, "partitionsBehind": g.PartitionsWithLag,
					"lag": g.TotalLag, "lagSeconds": g.MaxTimeLag, "waiting": g.Consumers, "state": g.State,
					"starts": g.SubscriptionMode, "conflation": g.Conflation,
				})
				continue
			}
			t.row(g.Name, g.QueueName, g.PartitionCursors, g.PartitionsWithLag, g.TotalLag, fmt.Sprintf("%.0fs", g.MaxTimeLag),
				g.Consumers, g.State, g.SubscriptionMode)
		}
		if !r.json {
			t.flush()
		}
		return exit.OK
	})
}

func peekCommand(c *console) *cli.Command {
	r := c.newRemote("peek", "QUEUE", "show messages without claiming them",
		`Shows the newest messages of a queue, newest first. Claims nothing and moves no
cursor. Exits with 6 if there are no messages.`)
	partition, status, n := "", "", 10
	r.stringFlag(&partition, "partition", "show only this partition")
	r.stringFlag(&status, "status", "show only this status: pending, processing, completed or dead_letter")
	r.intFlag(&n, "n", "number of messages, at most 1000")
	return r.action(1, 1, func() int {
		if err := cmp.Or(inRange("n", n, 1, 1000), oneOf("status", status, "pending", "processing", "completed", "dead_letter")); err != nil {
			return r.usageError(err)
		}
		ctx, cancel := r.ctx(0)
		defer cancel()
		messages, err := r.Messages(ctx, r.arg(0), partition, status, n)
		if err != nil {
			return r.failed(err)
		}
		if len(messages) == 0 {
			r.explainEmpty(strings.TrimSpace(status+" messages"), r.arg(0), partition)
		}
		return r.printMessages(messages, "STATUS", func(m *client.Message) any { return m.Status })
	})
}

// printMessages prints messages, with one table column that the caller supplies.
func (r *remote) printMessages(messages []client.Message, column string, cell func(*client.Message) any) int {
	if len(messages) == 0 {
		return exit.Empty
	}
	if r.json {
		for i := range messages {
			r.printJSON(&messages[i])
		}
		return exit.OK
	}
	t := newTable(r.c.stdout, "CREATED", "PARTITION", "OFFSET", column, "TRANSACTION ID", "PAYLOAD")
	for i := range messages {
		m := &messages[i]
		t.row(m.CreatedAt, m.Partition, m.Offset, cell(m), m.TransactionID, payloadText(m.Data))
	}
	t.flush()
	return exit.OK
}

// payloadText formats a payload for a table cell.
func payloadText(data json.RawMessage) string { return truncate(compact(data), 100) }
