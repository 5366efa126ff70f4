package remote

import (
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

var setAsideColumns = command.Columns{
	{"ID", "of the record"},
	{"QUEUE", "that it was pushed to; damaged if the record cannot be read"},
	{"PARTITION", "that it was pushed to"},
	{"TRANSACTION ID", "the id of the message"},
	{"SIZE", "of the record"},
}

func SpoolCommand(c *command.Console) *cli.Command {
	return command.NewParent(c, "spool", "list, export or clear pushes that were set aside",
		`Works on the pushes that were buffered during maintenance, and were then set aside
because they could not be stored. The broker's log says why.`,
		spoolListCommand(c), spoolExportCommand(c), spoolClearCommand(c))
}

func spoolListCommand(c *command.Console) *cli.Command {
	r := New(c, "spool list", "", "list the records that were set aside",
		"Lists the records, the oldest first. Exits with 6 if there are none."+setAsideColumns.Help("Columns"))
	return r.listAction(0, func(n int) int {
		records, err := collect(r, n, func(after string, limit int) ([]client.SetAside, string, error) {
			return r.setAsidePage(after, limit, false)
		})
		return printList(r, "records that were set aside", setAsideColumns, records, err, func(s *client.SetAside) []any {
			if s.Damaged {
				return []any{s.ID, command.Red.Cell("damaged"), "-", "-", command.FormatBytes(s.Bytes)}
			}
			return []any{s.ID, s.Queue, s.Partition, s.TransactionID, command.FormatBytes(s.Bytes)}
		})
	})
}

func spoolExportCommand(c *command.Console) *cli.Command {
	r := New(c, "spool export", "", "print the records that were set aside",
		`Prints each record with its payload, as one line of JSON. Payloads are decrypted if
the broker has their key. A damaged record has its bytes in base64. Standard error
gets the command that clears exactly these records. Exits with 6 if there are none.`)
	return r.Action(0, 0, func() int {
		n, last, err := r.eachSetAside("", true, func(s *client.SetAside) { r.PrintJSON(s) })
		switch {
		case err != nil:
			return r.Failed(err)
		case n == 0:
			return r.nothingSetAside()
		case c.OutputErr() == nil:
			r.Note("exported %s; delete the same with: queend spool clear -through %s", command.Count(n, "record"), command.ShellQuote(last))
		}
		return exit.OK
	})
}

func spoolClearCommand(c *command.Console) *cli.Command {
	r := New(c, "spool clear", "", "delete the records that were set aside",
		`Deletes the records for good. Their producers were told that they had been buffered,
so export them first, and pass the last id as -through. That keeps records that were
set aside since. Only at a terminal, and without -yes, may it be left out.`+ConfirmHelp)
	var through string
	r.StringFlag(&through, "through", "`ID` of the last record to delete, as export prints it")
	g := r.guard()
	return r.Action(0, 0, func() int {
		if through == "" && !g.dryRun && (g.yes || !c.Interactive) {
			return r.UsageError(errors.New("-through is required, with the last id that queend spool export has printed"))
		}
		planned, last, err := r.eachSetAside(through, false, func(*client.SetAside) {})
		switch {
		case err != nil:
			return r.Failed(err)
		case through == "" && planned == 0:
			return r.nothingSetAside()
		case through == "":
			through = last
		case through != last:
			planned = 0 // the broker knows whether it has been cleared or is wrong
		}
		plan := fmt.Sprintf("delete %s that the spool has set aside", command.Count(planned, "record"))
		return g.run(plan, map[string]int64{"deleted": planned}, func() int {
			deleted, err := Request(r, r.ClearSetAside, through)
			if err != nil {
				return r.Failed(err)
			}
			return r.Result(map[string]int64{"deleted": deleted}, "deleted %s", command.Count(deleted, "record"))
		})
	})
}

func (r *Remote) nothingSetAside() int {
	r.Note("no records that were set aside")
	return exit.Empty
}

func (r *Remote) setAsidePage(after string, limit int, payloads bool) (page []client.SetAside, next string, err error) {
	page, err = Read(r, func(ctx context.Context) ([]client.SetAside, error) {
		return r.ListSetAside(ctx, after, limit, payloads)
	})
	if len(page) > 0 {
		next = page[len(page)-1].ID
	}
	return page, next, err
}

// eachSetAside visits the records up to the id through, or all if none has it. It returns their number
// and the last id.
func (r *Remote) eachSetAside(through string, payloads bool, visit func(*client.SetAside)) (n int64, last string, err error) {
	for {
		page, _, err := r.setAsidePage(last, PageSize, payloads)
		if err != nil || len(page) == 0 {
			return n, last, err
		}
		for i := range page {
			visit(&page[i])
			if n, last = n+1, page[i].ID; last == through {
				return n, last, nil
			}
		}
	}
}
