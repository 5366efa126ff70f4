package remote

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
)

func queuePurgeCommand(c *command.Console) *cli.Command {
	r := New(c, "queue purge", "QUEUE", "remove the messages of a queue",
		`Removes stored messages for all groups, whether or not they were consumed. The
queue keeps its options, groups and dead letters, and without -timers its pending timers
and delayed messages.`+eraseHelp+command.TimeHelp+ConfirmHelp)
	var purge client.QueuePurge
	r.StringFlag(&purge.Partition, "partition", "purge only this partition, or this pool of jobs")
	r.StringFlag(&purge.Prefix, "prefix", "purge only the partitions whose names begin with this")
	r.TimeFlag(&purge.Before, "before", "purge only messages that were pushed before this `TIME`")
	r.BoolFlag(&purge.Timers, "timers", "also cancel the timers and delayed messages; with -before, those created before then")
	var erase bool
	r.BoolFlag(&erase, "erase", "remove all that the partitions hold, and wait until it has left the files")
	g := r.guard()
	return r.Action(1, 1, func() int {
		if err := cmp.Or(r.NotEmpty("partition"), r.NotEmpty("prefix"), checkPurge(purge, erase)); err != nil {
			return r.UsageError(err)
		}
		if erase {
			req := client.QueueErase{Queue: r.Arg(0), Partition: purge.Partition, Prefix: purge.Prefix}
			req.All = purge.Partition == "" && purge.Prefix == ""
			return r.erase(g, req)
		}
		purge.Queue, purge.DryRun = r.Arg(0), true
		planned, err := Request(r, r.PurgeQueue, purge)
		if lacksResource(err) {
			timers, _ := r.pendingTimers(purge.Queue)
			r.noteTimersStay(purge.Queue, timers.Timers, "each will push to the queue when it is due")
		}
		if err != nil {
			return r.Failed(r.nameMissing(purge.Queue, purge.Partition, err))
		}
		r.noteTimersStay(purge.Queue, planned.TimersRemaining, "each will push to the queue when it is due")
		isPool, err := r.namesPool(purge.Queue, purge.Partition)
		if err != nil {
			return r.Failed(err)
		}
		return g.run("remove "+describePurge(purge, isPool, planned), planned, func() int {
			confirmed := purge
			confirmed.DryRun, confirmed.Before = false, planned.Before.Time()
			done, err := Request(r, r.PurgeQueue, confirmed)
			if err != nil {
				return r.Failed(err)
			}
			return r.Result(done, "removed %s", describePurge(purge, isPool, done))
		})
	})
}

// checkPurge refuses flags that contradict each other.
func checkPurge(purge client.QueuePurge, erase bool) error {
	switch {
	case purge.Partition != "" && purge.Prefix != "":
		return errors.New("-prefix cannot be combined with -partition")
	case erase && !purge.Before.IsZero():
		return errors.New("-erase takes all that the partitions hold, so it cannot be combined with -before")
	case erase || !purge.Timers:
	case purge.Partition != "":
		return errors.New("-timers cancels the timers of all partitions, so it cannot be combined with -partition")
	case purge.Prefix != "":
		return errors.New("-timers cancels the timers of all partitions, so it cannot be combined with -prefix")
	}
	return nil
}

func describePurge(purge client.QueuePurge, isPool bool, result client.Purged) string {
	what, where := command.Count(result.Messages, "message"), command.Count(result.Partitions, "partition")
	if !purge.Before.IsZero() {
		what += " pushed before " + command.FormatTime(purge.Before)
	}
	where += describePrefix(purge.Prefix)
	if purge.Partition != "" {
		where = describePartition(purge.Partition, isPool)
	}
	text := fmt.Sprintf("%s from %s of queue %q", what, where, purge.Queue)
	if purge.Timers {
		text += ", and " + countTimers(result.TimersCancelled)
	}
	return text
}
