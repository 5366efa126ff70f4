package cli

import (
	"cmp"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/exit"
)

// messageColumns returns the columns of a table of messages, one of which the caller
// supplies.
func messageColumns(name, meaning string) columns {
	return columns{
		{"CREATED", "when the message was pushed"},
		{"PARTITION", "the partition that holds it"},
		{"OFFSET", "its position there, counted from 0"},
		{name, meaning},
		{"TRANSACTION ID", "the id by which acks and duplicates are recognized"},
		{"PAYLOAD", "the first 100 characters; -json prints all"},
	}
}

var messageStatuses = []string{"pending", "processing", "completed", "dead_letter"}

var peekColumns = messageColumns("STATUS", "pending, processing, completed or dead_letter")

func peekCommand(c *console) *cli.Command {
	r := c.newRemote("peek", "QUEUE", "show messages without claiming them",
		`Shows the newest messages of a queue, newest first. Claims nothing and moves no
cursor. Exits with 6 if there are no messages.`+peekColumns.help("Columns"))
	partition, status, n := "", "", 10
	r.stringFlag(&partition, "partition", "show only this partition")
	r.stringFlag(&status, "status", "show only this status: pending, processing, completed or dead_letter")
	r.intFlag(&n, "n", "number of messages, at most 1000")
	return r.action(1, 1, func() int {
		if err := cmp.Or(inRange("n", n, 1, 1000), oneOf("status", status, messageStatuses...)); err != nil {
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
		return r.printMessages(messages, peekColumns, statusCell)
	})
}

func statusCell(m *client.Message) any {
	return styled{map[string]style{"pending": yellow, "completed": green, "dead_letter": red}[m.Status], m.Status}
}

// printMessages prints a table of messageColumns. cell fills the caller's column.
func (r *remote) printMessages(messages []client.Message, cols columns, cell func(*client.Message) any) int {
	if len(messages) == 0 {
		return exit.Empty
	}
	printRows(r, cols, messages, func(m *client.Message) []any {
		return []any{detail{m.CreatedAt}, m.Partition, m.Offset, cell(m), m.TransactionID, excerpt{payloadText(m.Data)}}
	})
	return exit.OK
}
