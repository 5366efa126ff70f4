package remote

import (
	"cmp"
	"math"

	"github.com/urfave/cli/v3"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
)

var auditColumns = command.Columns{
	{"TIME", "when the change was made"},
	{"SUBJECT", "the subject of the caller's token"},
	{"ADDRESS", "where the request came from"},
	{"ACTION", "what was done; (uncertain) if the request failed and may have had an effect"},
	{"QUEUE", "the queue that was changed"},
	{"GROUP", "the group that was changed"},
	{"PARTITION", "the partition that was changed"},
	{"DETAILS", "the parameters and results"},
}

func AuditCommand(c *command.Console) *cli.Command {
	r := New(c, "audit", "", "list who changed what, and when",
		"Lists the administrative changes, newest first. Exits with 6 if there are none."+command.TimeHelp+auditColumns.Help("Columns"))
	var q client.AuditQuery
	n := 50
	r.StringFlag(&q.Queue, "queue", "list only changes of this queue")
	r.StringFlag(&q.Group, "group", "list only changes of this group")
	r.StringFlag(&q.Partition, "partition", "list only changes of this partition")
	r.StringFlag(&q.Subject, "subject", "list only changes by tokens with this subject")
	r.StringFlag(&q.Action, "action", "list only this action, such as queue.delete")
	r.TimeFlag(&q.From, "from", "list only changes at or after this `TIME`")
	r.TimeFlag(&q.To, "to", "list only changes before this `TIME`")
	r.IntFlag(&n, "n", "maximum number of changes")
	return r.Action(0, 0, func() int {
		emptyFilter := r.NotEmpty("queue", "group", "partition", "subject", "action")
		if err := cmp.Or(command.InRange("n", n, 1, math.MaxInt32), emptyFilter); err != nil {
			return r.UsageError(err)
		}
		entries, err := collect(r, n, func(after string, limit int) ([]client.AuditEntry, string, error) {
			q.After, q.Limit = after, limit
			page, err := Request(r, r.Audit, q)
			return page.Entries, wire.OrZero(page.NextAfter), err
		})
		return printList(r, "matching changes", auditColumns, entries, err, func(e *client.AuditEntry) []any {
			action := command.Cyan.Cell(e.Action)
			if e.Uncertain {
				action = command.Yellow.Cell(e.Action + " (uncertain)")
			}
			return []any{
				e.Time, command.OrDash(wire.OrZero(e.Subject)), command.Detail(e.Address), action,
				command.OrDash(wire.OrZero(e.Queue)), command.OrDash(wire.OrZero(e.Group)),
				command.OrDash(wire.OrZero(e.Partition)), command.Excerpt(command.Compact(e.Details)),
			}
		})
	})
}
