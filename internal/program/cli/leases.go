package cli

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/urfave/cli/v3"

	"queend"
	"queend/client"
)

var holderColumns = columns{
	{"WORKER", "the name that its pops send as worker"},
	{"ADDRESS", "where its pops come from"},
	{"SUBJECT", "the subject of its token"},
}

var leaseColumns = slices.Concat(columns{
	{"QUEUE", "the queue of the partition"},
	{"GROUP", "the group that holds it"},
	{"PARTITION", "the leased partition"},
}, holderColumns, columns{
	{"MESSAGES", "messages under the lease"},
	{"HELD", "how long ago they were claimed"},
	{"LEFT", "the time until the lease expires, unless it is extended"},
	{"LEASE", "the id, for ack -lease and release"},
})

var workerColumns = slices.Concat(columns{
	{"QUEUE", "the queue that it pops from"},
	{"GROUP", "its consumer group"},
}, holderColumns, columns{
	{"POLLED", "how long ago its last pop was"},
	{"WAITING", "its pops that wait for messages"},
	{"LEASES", "partitions that it holds"},
	{"EXPIRED", "its leases that ran out before their ack"},
})

func leasesCommand(c *console) *cli.Command {
	r := c.newRemote("leases", "[QUEUE]", "list who holds which partition",
		"Lists the live leases, one line per partition. Exits with 6 if there are none."+leaseColumns.help("Columns"))
	page := func(q client.WorkQuery) ([]client.Lease, string, error) {
		page, err := request(r, r.Leases, q)
		return page.Leases, page.NextAfter, err
	}
	return listWork(r, "leases", leaseColumns, page, func(l *client.Lease) []any {
		return []any{l.Queue, l.Group, l.Partition, styled{cyan, orDash(l.Worker)}, detail{orDash(l.Address)},
			detail{orDash(l.Subject)}, detail{l.Messages}, detail{timeSince(l.Since)}, timeUntil(l.Until), l.ID}
	})
}

func workersCommand(c *console) *cli.Command {
	r := c.newRemote("workers", "[QUEUE]", "list the workers that poll or hold leases",
		"Lists the workers that wait for messages, hold leases or have popped recently, one\nline per group and queue. Exits with 6 if there are none."+
			workerColumns.help("Columns"))
	page := func(q client.WorkQuery) ([]client.Worker, string, error) {
		page, err := request(r, r.Workers, q)
		return page.Workers, page.NextAfter, err
	}
	return listWork(r, "workers", workerColumns, page, func(w *client.Worker) []any {
		return []any{w.Queue, w.Group, styled{cyan, orDash(w.Worker)}, detail{orDash(w.Address)},
			detail{orDash(w.Subject)}, timeSince(w.LastPollAt), detail{w.Waiting}, w.Leases, highlight(red, w.ExpiredLeases)}
	})
}

// listWork completes the definition of a command that lists leases or workers.
func listWork[T any](r *remote, things string, cols columns, page func(client.WorkQuery) ([]T, string, error), cells func(*T) []any) *cli.Command {
	var q client.WorkQuery
	n := 100
	r.stringFlag(&q.Group, "group", "list only those of this group")
	r.intFlag(&n, "n", "maximum number of lines")
	return r.action(0, 1, func() int {
		if err := cmp.Or(inRange("n", n, 1, math.MaxInt32), r.notEmpty("group")); err != nil {
			return r.usageError(err)
		}
		q.Queue = r.arg(0)
		rows, err := collect(r, n, func(after string, limit int) ([]T, string, error) {
			q.After, q.Limit = after, limit
			return page(q)
		})
		if err != nil {
			return r.failed(r.nameMissing(q.Queue, "", err))
		}
		return printList(r, things, cols, rows, nil, cells)
	})
}

func releaseCommand(c *console) *cli.Command {
	r := c.newRemote("release", "LEASE", "end a lease, so that its messages are delivered again",
		`Ends a lease without charging the retry budget. Its messages are delivered again at
once, and an ack of its holder is rejected. queend leases prints the ids. Exits with
1 if the lease has already ended.`)
	return r.action(1, 1, func() int {
		if _, err := queend.ParseID(r.arg(0)); err != nil {
			return r.usageError(fmt.Errorf("%q is %w", r.arg(0), err))
		}
		n, err := request(r, r.ReleasePartitions, r.arg(0))
		switch {
		case err != nil:
			return r.failed(err)
		case n == 0:
			return r.failed(fmt.Errorf("lease %s does not exist, or has ended", r.arg(0)))
		}
		return r.result(map[string]any{"leaseId": r.arg(0), "released": n}, "released %s", count(n, "partition"))
	})
}
