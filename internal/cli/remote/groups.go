package remote

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

var groupColumns = command.Columns{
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
	{"WHERE", "the first 60 characters of its filter; shown if a group has one"},
}

// GroupsCommand returns the command that is called both "groups" and "group list".
func GroupsCommand(c *command.Console, name string) *cli.Command {
	r := New(c, name, "", "list consumer groups and their lag",
		"Lists the consumer groups with their lag, one line per group and queue."+groupColumns.Help("Columns")+statuses.Help("Statuses"))
	var queue, group string
	r.StringFlag(&queue, "queue", "list only the groups of this queue")
	r.StringFlag(&group, "group", "list only this group")
	return r.Action(0, 0, func() int {
		all, err := Read(r, r.Groups)
		if err != nil {
			return r.Failed(err)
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
			r.NotePauses()
		case queue != "":
			r.explainEmpty(things, queue, "")
		default:
			r.Note("the broker has no %s", things)
			r.NotePauses()
		}
		return r.printGroups(all)
	})
}

// printGroups prints the table of groups, and returns the exit code.
func (r *Remote) printGroups(groups []client.Group) int {
	if r.JSON {
		for _, g := range groups {
			r.PrintJSON(groupJSON(g))
		}
		return exit.OK
	}
	known, err := r.statusesOf(groups)
	if err != nil {
		return r.Failed(err)
	}
	cols := groupColumns
	if len(groups) == 0 {
		cols = cols[:len(cols)-1] // only a row can mark WHERE as optional
	}
	t := r.NewTable(cols)
	for _, g := range groups {
		state := map[string]command.Style{"Lagging": command.Yellow, "Dead": command.Red}[g.State].Cell(g.State)
		status := cmp.Or(known[client.Subscription{Queue: g.QueueName, Group: g.Name}], "-")
		t.Row(g.Name, g.QueueName, command.Detail(g.PartitionCursors), command.Detail(g.PartitionsWithLag),
			command.Highlight(command.Yellow, g.TotalLag), fmt.Sprintf("%.0fs", g.MaxTimeLag),
			command.Detail(g.Consumers), command.Detail(state), command.Detail(g.SubscriptionMode),
			statusStyles[status].Cell(status), command.Optional(command.Truncate(g.Where, 60)))
	}
	t.Flush()
	return exit.OK
}

// groupJSON returns a row of that table for -json.
func groupJSON(g client.Group) map[string]any {
	row := map[string]any{
		"group": g.Name, "queue": g.QueueName, "cursors": g.PartitionCursors, "partitionsBehind": g.PartitionsWithLag,
		"lag": g.TotalLag, "lagSeconds": g.MaxTimeLag, "waiting": g.Consumers, "state": g.State,
		"starts": g.SubscriptionMode, "conflation": g.Conflation,
	}
	if g.Where != "" {
		row["where"] = g.Where
	}
	return row
}
