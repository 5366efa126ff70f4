package remote

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/urfave/cli/v3"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

var groupPartitionColumns = command.Columns{
	{"PARTITION", "the name of the partition"},
	{"LAG", "messages that the group has not completed"},
	{"READY", "the jobs among them that are new or due; shown if there are any"},
	{"RUNNING", "the jobs among them that are leased; shown if there are any"},
	{"DELAYED", "the jobs among them that wait for a delay; shown if there are any"},
	{"AGE", "the age of the oldest of them"},
	{"STATE", "one of the states below"},
	{"PRIORITY", "the highest of those messages; shown if a partition has one above 0"},
	{"LEFT", "the time until that state ends by itself"},
	{"OFFSET", "the offset of the next message"},
	{"TRANSACTION ID", "the id of the next message"},
	{"RETRIES", "failures that are charged to the retry budget"},
	{"WORKER", "who holds the lease"},
	{"ERROR", "the first 60 characters of the last error"},
}

var partitionStates = command.Columns{
	{"ready", "the next pop can claim it"},
	{"leased", "a worker holds it"},
	{"retry_delay", "it waits after a failure"},
	{"delayed", "the option delayedProcessing holds it back"},
	{"window", "the option windowBuffer holds it back"},
	{"isolated", "it takes turns with others that may have crashed a worker"},
	{"key_paused", "its key is paused"},
	{"rate_limited", "the rate of its key or of the group has no token left"},
	{"concurrency_limited", "its key or the group has as many leases or open jobs as it may"},
	{"paused", "the group is paused"},
	{"damaged", "its next message cannot be read from the disk"},
	{"storage_unavailable", "its next message is offloaded, and the bucket fails"},
	{"idle", "the group has completed all its messages"},
}

func groupShowCommand(c *command.Console) *cli.Command {
	r := New(c, "group show", "GROUP [QUEUE]", "show a group's queues, or its partitions in one",
		"Lists the queues of a group as queend groups does, or with QUEUE the state of each\npartition for that group. Exits with 6 if no partition matches."+
			groupPartitionColumns.Help("Columns with QUEUE")+partitionStates.Help("States"))
	q, n := client.PartitionQuery{Sort: "lag"}, 50
	r.StringFlag(&q.State, "state", "list only partitions in this state")
	r.StringFlag(&q.Prefix, "prefix", "list only partitions whose name starts with this text")
	r.StringFlag(&q.Sort, "sort", "the order: lag, age or name")
	r.IntFlag(&n, "n", "maximum number of partitions")
	return r.Action(1, 2, func() int {
		if len(r.Args) == 1 {
			return r.showGroupQueues()
		}
		if err := cmp.Or(command.InRange("n", n, 1, math.MaxInt32), command.OneOf("sort", q.Sort, "lag", "age", "name"), command.OneOf("state", q.State, partitionStates.Names()...)); err != nil {
			return r.UsageError(err)
		}
		q.Subscription = r.subscription()
		g, err := r.findSubscription(q.Subscription)
		if err != nil {
			return r.Failed(err)
		}
		if g.Where != "" {
			r.Note("the group has the filter %s", g.Where)
		}
		rows, err := collect(r, n, func(after string, limit int) ([]client.GroupPartition, string, error) {
			q.After, q.Limit = after, limit
			page, err := Request(r, r.GroupPartitions, q)
			return page.Partitions, wire.OrZero(page.NextAfter), err
		})
		if err != nil {
			return r.Failed(r.nameMissingGroup(q.Subscription, err))
		}
		if len(rows) == 0 {
			r.explainEmpty("matching partitions", q.Queue, "")
			return exit.Empty
		}
		printRows(r, groupPartitionColumns, rows, groupPartitionCells)
		return exit.OK
	})
}

func (r *Remote) showGroupQueues() int {
	if slices.ContainsFunc([]string{"state", "prefix", "sort", "n"}, r.Spec.IsSet) {
		return r.UsageError(errors.New("-state, -prefix, -sort and -n select partitions, so name a queue after the group"))
	}
	found, err := r.findGroup()
	if err != nil {
		return r.Failed(err)
	}
	return r.printGroups(found)
}

func groupPartitionCells(p *client.GroupPartition) []any {
	colour := map[string]command.Style{
		"ready": command.Green, "leased": command.Cyan, "idle": command.Plain, "damaged": command.Red, "storage_unavailable": command.Red,
	}
	state := command.Yellow.Cell(p.State)
	if s, known := colour[string(p.State)]; known {
		state = s.Cell(p.State)
	}
	var age, offset, id any = "-", "-", "-"
	if p.Lag > 0 {
		age = command.FormatAge(float64(wire.OrZero(p.OldestAgeSeconds)))
	}
	if p.Head != (client.Head{}) {
		offset, id = p.Head.Offset, p.Head.TransactionID
	}
	failure := command.Plain.Cell("-")
	if p.LastError != nil {
		failure = command.Red.Cell(command.Truncate(*p.LastError, 60))
	}
	worker := cmp.Or(wire.OrZero(p.Worker), wire.OrZero(p.Address), "-")
	return []any{
		p.Partition, command.Highlight(command.Yellow, p.Lag),
		command.Optional(p.Jobs.Ready), command.Optional(p.Jobs.Running), command.Optional(p.Jobs.Delayed),
		age, state, command.Optional(p.Priority),
		command.Detail(command.TimeUntil(wire.OrZero(p.Until).String())), command.Detail(offset), command.Detail(id),
		command.Detail(p.RetryCount), command.Detail(worker), command.Excerpt(failure),
	}
}
