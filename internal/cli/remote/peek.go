package remote

import (
	"cmp"
	"strings"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// messageColumns returns the columns of a table of messages, one of which the caller
// supplies.
func messageColumns(name, meaning string) command.Columns {
	return command.Columns{
		{"CREATED", "when the message was pushed"},
		{"PARTITION", "the partition that holds it"},
		{"OFFSET", "its position there"},
		{name, meaning},
		{"TRANSACTION ID", "the id by which acks and duplicates are recognized"},
		{"PRIORITY", "shown if a message has one above 0"},
		{"EXPIRES", "from when it is no longer delivered; shown if a message expires"},
		{"PAYLOAD", "the first 100 characters; -json prints all"},
	}
}

var messageStatuses = []string{"pending", "processing", "completed", "dead_letter"}

// statusHelp explains why -status has fewer values than the column (J2).
const statusHelp = `

-status takes a failed, expired or cancelled message for completed once the group has
passed it. To select by those states, use queend job list.`

var peekColumns = messageColumns("STATUS", "pending, processing, completed, dead_letter, failed, expired or cancelled")

func PeekCommand(c *command.Console) *cli.Command {
	r := New(c, "peek", "QUEUE", "show messages without claiming them",
		`Shows the newest messages of a queue, newest first. Claims nothing and moves no
cursor. Exits with 6 if there are no messages.`+statusHelp+peekColumns.Help("Columns"))
	partition, status, n := "", "", 10
	r.StringFlag(&partition, "partition", "show only this partition, or this pool of jobs")
	r.StringFlag(&status, "status", "show only this status: pending, processing, completed or dead_letter")
	r.IntFlag(&n, "n", "number of messages, at most 1000")
	return r.Action(1, 1, func() int {
		err := cmp.Or(command.InRange("n", n, 1, 1000), command.OneOf("status", status, messageStatuses...))
		if err != nil {
			return r.UsageError(err)
		}
		ctx, cancel := r.Context(0)
		defer cancel()
		messages, err := r.Messages(ctx, r.Arg(0), partition, status, n)
		if err != nil {
			return r.Failed(err)
		}
		if len(messages) == 0 {
			r.explainEmpty(strings.TrimSpace(status+" messages"), r.Arg(0), partition)
		}
		return r.printMessages(messages, peekColumns, statusCell)
	})
}

func statusCell(m *client.Message) any {
	colour := map[string]command.Style{
		"pending": command.Yellow, "completed": command.Green, "dead_letter": command.Red,
		"failed": command.Red, "expired": command.Red,
	}
	return colour[m.Status].Cell(m.Status)
}

// printMessages prints a table of messageColumns. cell fills the caller's column.
func (r *Remote) printMessages(messages []client.Message, cols command.Columns, cell func(*client.Message) any) int {
	if len(messages) == 0 {
		return exit.Empty
	}
	printRows(r, cols, messages, func(m *client.Message) []any {
		return []any{command.Detail(m.CreatedAt), m.Partition, m.Offset, cell(m), m.TransactionID,
			command.Optional(m.Priority), command.Optional(m.ExpiresAt), command.Excerpt(command.PayloadText(m.Data))}
	})
	return exit.OK
}
