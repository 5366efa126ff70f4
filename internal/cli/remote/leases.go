package remote

import (
	"fmt"
	"slices"

	"github.com/urfave/cli/v3"

	"queend"
	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
)

var holderColumns = command.Columns{
	{"WORKER", "the name that its pops send as worker"},
	{"ADDRESS", "where its pops come from"},
	{"SUBJECT", "the subject of its token"},
}

var leaseColumns = slices.Concat(command.Columns{
	{"QUEUE", "the queue of the partition"},
	{"GROUP", "the group that holds it"},
	{"PARTITION", "the leased partition"},
}, holderColumns, command.Columns{
	{"MESSAGES", "messages under the lease"},
	{"HELD", "how long ago they were claimed"},
	{"LEFT", "the time until the lease expires, unless it is extended"},
	{"LEASE", "the id, for ack -lease and release"},
})

var workerColumns = slices.Concat(command.Columns{
	{"QUEUE", "the queue that it pops from"},
	{"GROUP", "its consumer group"},
}, holderColumns, command.Columns{
	{"POLLED", "how long ago its last pop was"},
	{"WAITING", "its pops that wait for messages"},
	{"LEASES", "jobs and ordered partitions that it holds"},
	{"EXPIRED", "its leases that ran out before their ack"},
})

func LeasesCommand(c *command.Console) *cli.Command {
	r := New(c, "leases", "[QUEUE]", "list who holds which partition",
		"Lists the live leases, one line per partition. Exits with 6 if there are none."+leaseColumns.Help("Columns"))
	page := func(q client.WorkQuery) ([]client.Lease, string, error) {
		page, err := Request(r, r.Leases, q)
		return page.Leases, wire.OrZero(page.NextAfter), err
	}
	return listWork(r, "leases", leaseColumns, page, func(l *client.Lease) []any {
		worker, address, subject := holderCells(l.Holder)
		return []any{l.Queue, l.Group, l.Partition, worker, address, subject, command.Detail(l.Messages),
			command.Detail(command.TimeSince(l.Since.String())), command.TimeUntil(l.Until.String()), l.ID}
	})
}

func WorkersCommand(c *command.Console) *cli.Command {
	r := New(c, "workers", "[QUEUE]", "list the workers that poll or hold leases",
		"Lists the workers that wait for messages, hold leases or have popped recently, one\nline per group and queue. Exits with 6 if there are none."+
			workerColumns.Help("Columns"))
	page := func(q client.WorkQuery) ([]client.Worker, string, error) {
		page, err := Request(r, r.Workers, q)
		return page.Workers, wire.OrZero(page.NextAfter), err
	}
	return listWork(r, "workers", workerColumns, page, func(w *client.Worker) []any {
		worker, address, subject := holderCells(w.Holder)
		return []any{w.Queue, w.Group, worker, address, subject, command.TimeSince(wire.OrZero(w.LastPollAt).String()),
			command.Detail(w.Waiting), w.Leases, command.Highlight(command.Red, w.ExpiredLeases)}
	})
}

// listWork completes the definition of a command that lists leases or workers.
func listWork[T any](r *Remote, things string, cols command.Columns, page func(client.WorkQuery) ([]T, string, error), cells func(*T) []any) *cli.Command {
	var q client.WorkQuery
	r.StringFlag(&q.Group, "group", "list only those of this group")
	return r.listAction(1, func(n int) int {
		if err := r.NotEmpty("group"); err != nil {
			return r.UsageError(err)
		}
		q.Queue = r.Arg(0)
		rows, err := collect(r, n, func(after string, limit int) ([]T, string, error) {
			q.After, q.Limit = after, limit
			return page(q)
		})
		if err != nil {
			return r.Failed(r.nameMissing(q.Queue, "", err))
		}
		return printList(r, things, cols, rows, nil, cells)
	})
}

func ReleaseCommand(c *command.Console) *cli.Command {
	r := New(c, "release", "LEASE", "end a lease, so that its messages are delivered again",
		`Ends a lease without charging the retry budget. Its messages are delivered again at
once, and an ack of its holder is rejected. queend leases prints the ids. Exits with
1 if the lease has already ended.`)
	return r.Action(1, 1, func() int {
		if _, err := queend.ParseID(r.Arg(0)); err != nil {
			return r.UsageError(fmt.Errorf("%q is %w", r.Arg(0), err))
		}
		n, err := Request(r, r.ReleasePartitions, r.Arg(0))
		switch {
		case err != nil:
			return r.Failed(err)
		case n == 0:
			return r.Failed(fmt.Errorf("lease %s does not exist, or has ended", r.Arg(0)))
		}
		what := "1 partition or job"
		if n > 1 {
			what = command.Count(n, "partition") + " or jobs"
		}
		return r.Result(map[string]any{"leaseId": r.Arg(0), "released": n}, "released %s", what)
	})
}

func holderCells(h client.Holder) (worker, address, subject any) {
	text := func(member *string) string { return command.OrDash(wire.OrZero(member)) }
	return command.Cyan.Cell(text(h.Worker)), command.Detail(text(h.Address)), command.Detail(text(h.Subject))
}
