package cli

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/exit"
)

var groupPartitionColumns = columns{
	{"PARTITION", "the name of the partition"},
	{"LAG", "messages that the group has not completed"},
	{"AGE", "the age of the oldest of them"},
	{"STATE", "one of the states below"},
	{"LEFT", "the time until that state ends by itself"},
	{"OFFSET", "the offset of the next message"},
	{"TRANSACTION ID", "the id of the next message"},
	{"RETRIES", "failures that are charged to the retry budget"},
	{"WORKER", "who holds the lease"},
	{"ERROR", "the first 60 characters of the last error"},
}

var partitionStates = columns{
	{"ready", "the next pop can claim it"},
	{"leased", "a worker holds it"},
	{"retry_delay", "it waits after a failure"},
	{"delayed", "the option delayedProcessing holds it back"},
	{"window", "the option windowBuffer holds it back"},
	{"paused", "the group is paused"},
	{"damaged", "its next message cannot be read from the disk"},
	{"idle", "the group has completed all its messages"},
}

func groupShowCommand(c *console) *cli.Command {
	r := c.newRemote("group show", "GROUP [QUEUE]", "show a group's queues, or its partitions in one",
		"Lists the queues of a group as queend groups does, or with QUEUE the state of each\npartition for that group. Exits with 6 if no partition matches."+
			groupPartitionColumns.help("Columns with QUEUE")+partitionStates.help("States"))
	q, n := client.PartitionQuery{Sort: "lag"}, 50
	r.stringFlag(&q.State, "state", "list only partitions in this state")
	r.stringFlag(&q.Prefix, "prefix", "list only partitions whose name starts with this text")
	r.stringFlag(&q.Sort, "sort", "the order: lag, age or name")
	r.intFlag(&n, "n", "maximum number of partitions")
	return r.action(1, 2, func() int {
		if len(r.args) == 1 {
			return r.showGroupQueues()
		}
		if err := cmp.Or(inRange("n", n, 1, math.MaxInt32), oneOf("sort", q.Sort, "lag", "age", "name"), oneOf("state", q.State, partitionStates.names()...)); err != nil {
			return r.usageError(err)
		}
		q.Subscription = r.subscription()
		rows, err := collect(r, n, func(after string, limit int) ([]client.GroupPartition, string, error) {
			q.After, q.Limit = after, limit
			page, err := request(r, r.GroupPartitions, q)
			return page.Partitions, page.NextAfter, err
		})
		if err != nil {
			return r.failed(r.nameMissingGroup(q.Subscription, err))
		}
		if len(rows) == 0 {
			r.explainEmpty("matching partitions", q.Queue, "")
			return exit.Empty
		}
		printRows(r, groupPartitionColumns, rows, groupPartitionCells)
		return exit.OK
	})
}

func (r *remote) showGroupQueues() int {
	if slices.ContainsFunc([]string{"state", "prefix", "sort", "n"}, r.spec.IsSet) {
		return r.usageError(errors.New("-state, -prefix, -sort and -n select partitions, so name a queue after the group"))
	}
	found, err := r.findGroup()
	if err != nil {
		return r.failed(err)
	}
	r.printGroups(found)
	return exit.OK
}

func groupPartitionCells(p *client.GroupPartition) []any {
	colour := map[string]style{"ready": green, "leased": cyan, "idle": plain, "damaged": red}
	state := styled{yellow, p.State}
	if s, known := colour[p.State]; known {
		state.style = s
	}
	var age, offset, id any = "-", "-", "-"
	if p.Lag > 0 {
		age = formatAge(float64(p.OldestAgeSeconds))
	}
	if p.Head != nil {
		offset, id = p.Head.Offset, p.Head.TransactionID
	}
	failure := styled{red, truncate(p.LastError, 60)}
	if p.LastError == "" {
		failure = styled{plain, "-"}
	}
	return []any{
		p.Partition, highlight(yellow, p.Lag), age, state, detail{timeUntil(p.Until)}, detail{offset}, detail{id},
		detail{p.RetryCount}, detail{cmp.Or(p.Worker, p.Address, "-")}, excerpt{failure},
	}
}
