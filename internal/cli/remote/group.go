package remote

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
)

func GroupCommand(c *command.Console) *cli.Command {
	return command.NewParent(c, "group", "list, show, move, pause, filter, limit or delete consumer groups",
		"Lists the consumer groups, or works on one. The group of pops that name none is\ncalled "+client.DefaultGroup+".",
		GroupsCommand(c, "group list"), groupShowCommand(c), groupSeekCommand(c), groupPauseCommand(c),
		groupResumeCommand(c), groupFilterCommand(c), groupFlowCommand(c), groupKeysCommand(c), groupOverrideCommand(c),
		groupSkipCommand(c), groupDeleteCommand(c))
}

// findSubscription returns a group on a queue, or an error that names what does not exist.
// Several routes would instead create a misspelled group, or report success.
func (r *Remote) findSubscription(s client.Subscription) (client.Group, error) {
	groups, err := Read(r, r.Groups)
	if err != nil {
		return client.Group{}, err
	}
	find := func(group, queue string) int {
		return slices.IndexFunc(groups, func(g client.Group) bool { return g.Name == group && g.QueueName == queue })
	}
	if i := find(s.Group, s.Queue); i >= 0 {
		return groups[i], nil
	}
	if find(s.Queue, s.Group) >= 0 && r.subscription() == s {
		return client.Group{}, fmt.Errorf("%q is a group of queue %q; the group comes before the queue", s.Queue, s.Group)
	}
	if _, err := r.findQueue(s.Queue); err != nil {
		return client.Group{}, err
	}
	return client.Group{}, fmt.Errorf("queue %q has no group %q", s.Queue, s.Group)
}

// nameMissingGroup replaces a 404 with an error that names the unknown queue or group.
func (r *Remote) nameMissingGroup(s client.Subscription, err error) error {
	if !lacksResource(err) {
		return err
	}
	_, unknown := r.findSubscription(s)
	return cmp.Or(unknown, err)
}

// findGroup resolves the arguments GROUP [QUEUE]. Without QUEUE it returns the group on
// each of its queues.
func (r *Remote) findGroup() ([]client.Group, error) {
	if len(r.Args) > 1 {
		g, err := r.findSubscription(r.subscription())
		return []client.Group{g}, err
	}
	all, err := Read(r, r.Groups)
	found := slices.DeleteFunc(all, func(g client.Group) bool { return g.Name != r.Arg(0) })
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("group %q does not exist", r.Arg(0))
	}
	return found, err
}

// subscription returns the arguments GROUP and QUEUE.
func (r *Remote) subscription() client.Subscription {
	return client.Subscription{Group: r.Arg(0), Queue: r.Arg(1)}
}

func groupDeleteCommand(c *command.Console) *cli.Command {
	r := New(c, "group delete", "GROUP [QUEUE]", "delete a group's position",
		`Deletes the position of a group on QUEUE, or on all queues, and ends its leases.
The messages and dead letters stay. Its next pop starts it as a new group.`+ConfirmHelp)
	g := r.guard()
	return r.Action(1, 2, func() int {
		found, err := r.findGroup()
		if err != nil {
			return r.Failed(err)
		}
		var queues []string
		var lag int64
		for _, on := range found {
			queues, lag = append(queues, on.QueueName), lag+on.TotalLag
		}
		what := fmt.Sprintf("group %q on %s", r.Arg(0), listQueues(queues))
		report := map[string]any{"group": r.Arg(0), "queues": queues, "lag": lag, "dryRun": g.dryRun}
		return g.run(fmt.Sprintf("delete %s, where it has not completed %s", what, command.Count(lag, "message")), report, func() int {
			if len(r.Args) > 1 {
				_, err = Request(r, r.Unsubscribe, r.subscription())
			} else {
				_, err = Request(r, r.DeleteGroup, r.Arg(0))
			}
			if err != nil {
				return r.Failed(err)
			}
			return r.Result(report, "deleted %s", what)
		})
	})
}

// listQueues names a few queues, and counts the rest.
func listQueues(names []string) string {
	const most = 5
	switch {
	case len(names) == 1:
		return fmt.Sprintf("queue %q", names[0])
	case len(names) > most:
		return fmt.Sprintf("queues %s and %d more", command.QuoteEach(names[:most]), len(names)-most)
	}
	return "queues " + command.QuoteEach(names)
}
