package cli

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/exit"
)

var groupColumns = columns{
	{"GROUP", "the consumer group; __QUEUE_MODE__ stands for pops that name none"},
	{"QUEUE", "the queue that it reads"},
	{"CURSORS", "partitions in which it has a position"},
	{"BEHIND", "partitions with messages that it has not completed"},
	{"LAG", "messages that it has not completed"},
	{"AGE", "the age of the oldest of them"},
	{"WAITING", "pops that wait for messages"},
	{"STATE", "Lagging if AGE is high, else Stable, or Dead if it has never consumed a message"},
	{"STARTS", "where it starts in a partition: all, new or timestamp"},
	{"STATUS", "whether its messages move; queend why gives the reason"},
}

// groupsCommand returns the command that is called both "groups" and "group list".
func groupsCommand(c *console, name string) *cli.Command {
	r := c.newRemote(name, "", "list consumer groups and their lag",
		"Lists the consumer groups with their lag, one line per group and queue."+groupColumns.help("Columns")+statuses.help("Statuses"))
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
		r.printGroups(all)
		return exit.OK
	})
}

// printGroups prints the table of groups.
func (r *remote) printGroups(groups []client.Group) {
	if r.json {
		for _, g := range groups {
			r.printJSON(groupJSON(g))
		}
		return
	}
	t, known := r.c.newTable(groupColumns), r.statusesOf(groups)
	for _, g := range groups {
		state := styled{map[string]style{"Lagging": yellow, "Dead": red}[g.State], g.State}
		status := cmp.Or(known[client.Subscription{Queue: g.QueueName, Group: g.Name}], "-")
		t.row(g.Name, g.QueueName, detail{g.PartitionCursors}, detail{g.PartitionsWithLag}, highlight(yellow, g.TotalLag),
			fmt.Sprintf("%.0fs", g.MaxTimeLag), detail{g.Consumers}, detail{state}, detail{g.SubscriptionMode},
			styled{statusStyles[status], status})
	}
	t.flush()
}

// groupJSON returns a row of that table for -json.
func groupJSON(g client.Group) map[string]any {
	return map[string]any{
		"group": g.Name, "queue": g.QueueName, "cursors": g.PartitionCursors, "partitionsBehind": g.PartitionsWithLag,
		"lag": g.TotalLag, "lagSeconds": g.MaxTimeLag, "waiting": g.Consumers, "state": g.State,
		"starts": g.SubscriptionMode, "conflation": g.Conflation,
	}
}
