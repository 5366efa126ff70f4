package remote

import (
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
)

func groupSkipCommand(c *command.Console) *cli.Command {
	r := New(c, "group skip", "GROUP QUEUE PARTITION", "pass over the message that blocks a partition",
		`Moves a group past its next message in one partition. With -dead-letter the message
is kept as a dead letter, which can be replayed. If the group has moved on by the
time you confirm, nothing is skipped. Among jobs it skips the oldest, or any one
that -offset names.`+ConfirmHelp)
	var skip client.Skip
	r.BoolFlag(&skip.DeadLetter, "dead-letter", "keep the message as a dead letter")
	r.OffsetFlag(&skip.Offset, "skip the job at this `OFFSET`, or the next message if it is there")
	g := r.guard()
	return r.Action(3, 3, func() int {
		if _, err := r.findSubscription(r.subscription()); err != nil {
			return r.Failed(err)
		}
		skip.Subscription, skip.Partition, skip.DryRun = r.subscription(), r.Arg(2), true
		planned, err := Request(r, r.Skip, skip)
		if err != nil {
			return r.Failed(r.nameMissing(skip.Queue, skip.Partition, err))
		}
		what := "the damaged message"
		if planned.TransactionID != nil {
			what = fmt.Sprintf("message %q", *planned.TransactionID)
		}
		what += fmt.Sprintf(" at offset %d of partition %q for group %q", planned.Offset, planned.Partition, skip.Group)
		if skip.DeadLetter {
			what += ", keeping it as a dead letter"
		} else {
			what += ", without a dead letter"
		}
		return g.run("skip "+what, planned, func() int {
			skip.Offset, skip.DryRun = &planned.Offset, false
			done, err := Request(r, r.Skip, skip)
			if err != nil {
				return r.Failed(err)
			}
			return r.Result(done, "skipped %s", what)
		})
	})
}
