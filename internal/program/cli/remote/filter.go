package remote

import (
	"context"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/cli/console"
)

// filterHelp is a paragraph for the help of the commands that take a filter.
const filterHelp = `

A FILTER is conditions on data.PATH, headers.NAME, partition, queue or transactionId,
such as "data.kind in ('paid', 'refunded') and data.total > 100".`

const groupWhereUsage = "the group's `FILTER`, which its first pop stores"

func groupFilterCommand(c *console.Console) *cli.Command {
	r := New(c, "group filter", "GROUP QUEUE FILTER", "replace the filter of a group",
		`Replaces the filter that a group got with its first pop. The new one applies to all
messages that the group has not examined yet. Pops that send the old one are rejected.`+filterHelp)
	return r.Action(3, 3, func() int {
		s, where := r.subscription(), r.Arg(2)
		_, err := Request(r, func(ctx context.Context, s client.Subscription) (struct{}, error) {
			return struct{}{}, r.SetFilter(ctx, s, where)
		}, s)
		if err != nil {
			return r.Failed(r.nameMissingGroup(s, err))
		}
		return r.Result(map[string]string{"group": s.Group, "queue": s.Queue, "where": where},
			"group %q has the new filter on queue %q", s.Group, s.Queue)
	})
}
