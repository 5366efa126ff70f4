package cli

import (
	"cmp"
	"math"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/exit"
)

var auditColumns = columns{
	{"TIME", "when the change was made"},
	{"SUBJECT", "the subject of the caller's token"},
	{"ADDRESS", "where the request came from"},
	{"ACTION", "what was done; (uncertain) if the request failed and may have had an effect"},
	{"QUEUE", "the queue that was changed"},
	{"GROUP", "the group that was changed"},
	{"PARTITION", "the partition that was changed"},
	{"DETAILS", "the parameters and results"},
}

func auditCommand(c *console) *cli.Command {
	r := c.newRemote("audit", "", "list who changed what, and when",
		"Lists the administrative changes, newest first. Exits with 6 if there are none."+timeHelp+auditColumns.help("Columns"))
	var q client.AuditQuery
	n := 50
	r.stringFlag(&q.Queue, "queue", "list only changes of this queue")
	r.stringFlag(&q.Group, "group", "list only changes of this group")
	r.stringFlag(&q.Subject, "subject", "list only changes by tokens with this subject")
	r.stringFlag(&q.Action, "action", "list only this action, such as queue.delete")
	r.timeFlag(&q.From, "from", "list only changes at or after this `TIME`")
	r.timeFlag(&q.To, "to", "list only changes before this `TIME`")
	r.intFlag(&n, "n", "maximum number of changes")
	return r.action(0, 0, func() int {
		if err := cmp.Or(inRange("n", n, 1, math.MaxInt32), r.notEmpty("queue", "group", "subject", "action")); err != nil {
			return r.usageError(err)
		}
		entries, err := collect(r, n, func(after string, limit int) ([]client.AuditEntry, string, error) {
			q.After, q.Limit = after, limit
			page, err := request(r, r.Audit, q)
			return page.Entries, page.NextAfter, err
		})
		if err != nil {
			return r.failed(err)
		}
		if len(entries) == 0 {
			r.note("no matching changes")
			return exit.Empty
		}
		printRows(r, auditColumns, entries, func(e *client.AuditEntry) []any {
			action := styled{cyan, e.Action}
			if e.Uncertain {
				action = styled{yellow, e.Action + " (uncertain)"}
			}
			return []any{
				e.Time, orDash(e.Subject), detail{e.Address}, action, orDash(e.Queue), orDash(e.Group), orDash(e.Partition),
				excerpt{compact(e.Details)},
			}
		})
		return exit.OK
	})
}
