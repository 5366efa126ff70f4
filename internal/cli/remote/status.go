package remote

import (
	"cmp"
	"slices"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// statuses lists the words in which the broker sums up a group or a queue, the worst first.
var statuses = command.Columns{
	{"blocked", "a failing message, an old lease or damage holds up a partition"},
	{"no_worker", "messages are ready, but nobody has popped for 10 seconds"},
	{"paused", "the group or all that waits is paused, or maintenance is on"},
	{"full", "the queue or the broker's memory is full, so pushes are refused"},
	{"stalled", "jobs hang, leases keep expiring, or too many jobs are open"},
	{"behind", "a message has been ready for a minute"},
	{"started_late", "the group has skipped the stored messages, and has had no other"},
	{"no_group", "the queue has messages, but no group"},
	{"flowing", "messages are moving"},
	{"idle", "no message is waiting"},
}

var statusStyles = map[string]command.Style{
	"blocked": command.Red, "no_worker": command.Red, "paused": command.Yellow, "full": command.Red,
	"stalled": command.Red, "behind": command.Yellow, "started_late": command.Yellow, "no_group": command.Yellow,
	"flowing": command.Green,
}

func needsAttention(status string) bool { return status != "flowing" && status != "idle" }

// ListedGroups is how many groups a queue has in a backlog report that is not about it alone.
const ListedGroups = 20

// backlogs reads the condition of one queue, or of all if queue is "".
func (r *Remote) backlogs(queue string) (all client.BacklogPage, err error) {
	// Only the order of the names stays the same from one page to the next.
	query := client.BacklogQuery{Queue: queue, Sort: "name", Limit: PageSize}
	for {
		page, err := Request(r, r.Backlog, query)
		if err != nil {
			return all, err
		}
		for i, q := range page.Queues {
			if queue == "" && q.Queue != "" && len(q.Groups) >= ListedGroups {
				// If the queue was deleted meanwhile, the groups at hand will do.
				if one, err := r.backlogs(q.Queue); err == nil && len(one.Queues) == 1 {
					page.Queues[i] = one.Queues[0]
				}
			}
		}
		query.Offset += len(page.Queues)
		last := len(page.Queues) == 0 || query.Offset >= page.Matched
		page.Queues = append(all.Queues, page.Queues...)
		all = page
		if last {
			return all, nil
		}
	}
}

// statusesOf returns the status of each of some groups.
func (r *Remote) statusesOf(groups []client.Group) (map[client.Subscription]string, error) {
	found := map[client.Subscription]string{}
	if len(groups) == 0 {
		return found, nil
	}
	queue := groups[0].QueueName
	if slices.ContainsFunc(groups, func(g client.Group) bool { return g.QueueName != queue }) {
		queue = ""
	}
	report, err := r.backlogs(queue)
	if lacksResource(err) {
		return found, nil // the queue was deleted since its groups were listed
	}
	for _, q := range report.Queues {
		for _, g := range q.Groups {
			found[client.Subscription{Queue: q.Queue, Group: g.Group}] = g.Status
		}
	}
	return found, err
}

var attentionColumns = command.Columns{
	{"QUEUE", "the name of the queue"},
	{"GROUP", "the consumer group"},
	{"STATUS", "one of the statuses below"},
	{"LAG", "messages that it has not completed"},
	{"AGE", "the age of the oldest of them"},
}

// attention is a group that needs attention, or a queue without groups.
type attention struct {
	Queue string `json:"queue"`
	client.GroupBacklog
}

// listAttention prints what needs attention in all queues, the worst first.
func (r *Remote) listAttention() int {
	report, err := r.backlogs("")
	if err != nil {
		return r.Failed(err)
	}
	var rows []attention
	unmeasured := 0
	for _, q := range report.Queues {
		if q.MeasuredAt == nil {
			unmeasured++
		} else if len(q.Groups) == 0 {
			q.Groups = []client.GroupBacklog{{Status: q.Status, Lag: q.Backlog, OldestAgeSeconds: q.OldestAgeSeconds}}
		}
		for _, g := range q.Groups {
			if needsAttention(g.Status) {
				rows = append(rows, attention{q.Queue, g})
			}
		}
	}
	order := statuses.Names()
	slices.SortStableFunc(rows, func(x, y attention) int {
		byAge := cmp.Compare(wire.OrZero(y.OldestAgeSeconds), wire.OrZero(x.OldestAgeSeconds))
		return cmp.Or(slices.Index(order, x.Status)-slices.Index(order, y.Status), byAge)
	})
	printRows(r, attentionColumns, rows, func(a *attention) []any {
		age := command.FormatAge(float64(wire.OrZero(a.OldestAgeSeconds)))
		return []any{a.Queue, cmp.Or(a.Group, "-"), statusStyles[a.Status].Cell(a.Status), a.Lag, age}
	})
	if report.PopMaintenance || report.PushMaintenance {
		r.Suggest("maintenance is on; to see which kind, run", r.commandLine("maintenance", nil))
	}
	if report.MemoryWarning != "" {
		r.Note("%s", report.MemoryWarning)
	}
	r.noteLosses(report.Queues)
	if unmeasured > 0 {
		r.Explain("the broker is still measuring %s; try again in a moment", command.Count(unmeasured, "queue"))
	}
	if len(rows) > 0 {
		r.Suggest("for the reasons, name a queue", r.commandLine("why", nil, rows[0].Queue))
	} else {
		r.Explain("no backlog needs attention in %s; name a queue to examine it in full", command.Count(len(report.Queues)-unmeasured, "queue"))
	}
	return exit.OK
}
