package cli

import (
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/client"
)

func queuePurgeCommand(c *console) *cli.Command {
	r := c.newRemote("queue purge", "QUEUE", "remove the messages of a queue",
		`Removes stored messages for all groups, whether or not they were consumed. The
queue keeps its options, groups and dead letters, and without -timers its pending timers
and delayed messages.`+timeHelp+confirmHelp)
	var purge client.QueuePurge
	r.stringFlag(&purge.Partition, "partition", "purge only this partition")
	r.timeFlag(&purge.Before, "before", "purge only messages that were pushed before this `TIME`")
	r.boolFlag(&purge.Timers, "timers", "also cancel the timers and delayed messages; with -before, those created before then")
	g := r.guard()
	return r.action(1, 1, func() int {
		if err := r.notEmpty("partition"); err != nil {
			return r.usageError(err)
		}
		if purge.Timers && purge.Partition != "" {
			return r.usageError(errors.New("-timers cancels the timers of all partitions, so it cannot be combined with -partition"))
		}
		purge.Queue, purge.DryRun = r.arg(0), true
		planned, err := request(r, r.PurgeQueue, purge)
		if errors.Is(err, client.ErrNotFound) {
			timers, _ := r.pendingTimers(purge.Queue)
			r.noteTimersStay(purge.Queue, timers.Timers, "each will push to the queue when it is due")
		}
		if err != nil {
			return r.failed(r.nameMissing(purge.Queue, purge.Partition, err))
		}
		r.noteTimersStay(purge.Queue, planned.TimersRemaining, "each will push to the queue when it is due")
		return g.run("remove "+describePurge(purge, planned), planned, func() int {
			confirmed := purge
			confirmed.DryRun, confirmed.Before = false, planned.Before
			done, err := request(r, r.PurgeQueue, confirmed)
			if err != nil {
				return r.failed(err)
			}
			return r.result(done, "removed %s", describePurge(purge, done))
		})
	})
}

func describePurge(purge client.QueuePurge, result client.Purged) string {
	what, where := count(result.Messages, "message"), count(result.Partitions, "partition")
	if !purge.Before.IsZero() {
		what += " pushed before " + formatTime(purge.Before)
	}
	if purge.Partition != "" {
		where = fmt.Sprintf("partition %q", purge.Partition)
	}
	text := fmt.Sprintf("%s from %s of queue %q", what, where, purge.Queue)
	if purge.Timers {
		text += ", and " + countTimers(result.TimersCancelled)
	}
	return text
}
