package cli

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/exit"
)

var setAsideColumns = columns{
	{"ID", "of the record"},
	{"QUEUE", "that it was pushed to; damaged if the record cannot be read"},
	{"PARTITION", "that it was pushed to"},
	{"TRANSACTION ID", "the id of the message"},
	{"SIZE", "of the record"},
}

func spoolCommand(c *console) *cli.Command {
	return c.newParent("spool", "list, export or clear pushes that were set aside",
		`Works on the pushes that were buffered during maintenance, and were then set aside
because they could not be stored. The broker's log says why.`,
		spoolListCommand(c), spoolExportCommand(c), spoolClearCommand(c))
}

func spoolListCommand(c *console) *cli.Command {
	r := c.newRemote("spool list", "", "list the records that were set aside",
		"Lists the records, the oldest first. Exits with 6 if there are none."+setAsideColumns.help("Columns"))
	return r.listAction(0, func(n int) int {
		records, err := collect(r, n, func(after string, limit int) ([]client.SetAside, string, error) {
			return r.setAsidePage(after, limit, false)
		})
		return printList(r, "records that were set aside", setAsideColumns, records, err, func(s *client.SetAside) []any {
			if s.Damaged {
				return []any{s.ID, styled{red, "damaged"}, "-", "-", formatBytes(s.Bytes)}
			}
			return []any{s.ID, s.Queue, s.Partition, s.TransactionID, formatBytes(s.Bytes)}
		})
	})
}

func spoolExportCommand(c *console) *cli.Command {
	r := c.newRemote("spool export", "", "print the records that were set aside",
		`Prints each record with its payload, as one line of JSON. Payloads are decrypted if
the broker has their key. A damaged record has its bytes in base64. Exits with 6 if
there are none.`)
	return r.action(0, 0, func() int {
		return r.eachSetAside(true, func(s *client.SetAside) { r.printJSON(s) })
	})
}

func spoolClearCommand(c *console) *cli.Command {
	r := c.newRemote("spool clear", "", "delete the records that were set aside",
		`Deletes the records for good. Their producers were told that they had been buffered,
so export them first.`+confirmHelp)
	g := r.guard()
	return r.action(0, 0, func() int {
		var planned int64
		last := ""
		if code := r.eachSetAside(false, func(s *client.SetAside) { planned, last = planned+1, s.ID }); code != exit.OK {
			return code
		}
		plan := fmt.Sprintf("delete %s that the spool has set aside", count(planned, "record"))
		return g.run(plan, map[string]int64{"deleted": planned}, func() int {
			deleted, err := request(r, r.ClearSetAside, last)
			if err != nil {
				return r.failed(err)
			}
			return r.result(map[string]int64{"deleted": deleted}, "deleted %s", count(deleted, "record"))
		})
	})
}

func (r *remote) setAsidePage(after string, limit int, payloads bool) (page []client.SetAside, next string, err error) {
	page, err = read(r, func(ctx context.Context) ([]client.SetAside, error) {
		return r.ListSetAside(ctx, after, limit, payloads)
	})
	if len(page) > 0 {
		next = page[len(page)-1].ID
	}
	return page, next, err
}

// eachSetAside visits all records, a page at a time, and returns the exit code.
func (r *remote) eachSetAside(payloads bool, visit func(*client.SetAside)) int {
	for after := ""; ; {
		page, next, err := r.setAsidePage(after, pageSize, payloads)
		switch {
		case err != nil:
			return r.failed(err)
		case next == "" && after == "":
			r.note("no records that were set aside")
			return exit.Empty
		case next == "":
			return exit.OK
		}
		for i := range page {
			visit(&page[i])
		}
		after = next
	}
}
