package cli

import (
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/client"
)

func groupSkipCommand(c *console) *cli.Command {
	r := c.newRemote("group skip", "GROUP QUEUE PARTITION", "pass over the message that blocks a partition",
		`Moves a group past its next message in one partition. With -dead-letter the message
is kept as a dead letter, which can be replayed. If the group has moved on by the
time you confirm, nothing is skipped.`+confirmHelp)
	var skip client.Skip
	r.boolFlag(&skip.DeadLetter, "dead-letter", "keep the message as a dead letter")
	r.offsetFlag(&skip.Offset, "skip only if the next message has this `OFFSET`")
	g := r.guard()
	return r.action(3, 3, func() int {
		if _, err := r.findSubscription(r.subscription()); err != nil {
			return r.failed(err)
		}
		skip.Subscription, skip.Partition, skip.DryRun = r.subscription(), r.arg(2), true
		planned, err := request(r, r.Skip, skip)
		if err != nil {
			return r.failed(r.nameMissing(skip.Queue, skip.Partition, err))
		}
		what := "the damaged message"
		if planned.TransactionID != "" {
			what = fmt.Sprintf("message %q", planned.TransactionID)
		}
		what += fmt.Sprintf(" at offset %d of partition %q for group %q", planned.Offset, planned.Partition, skip.Group)
		if skip.DeadLetter {
			what += ", keeping it as a dead letter"
		} else {
			what += ", without a dead letter"
		}
		return g.run("skip "+what, planned, func() int {
			skip.Offset, skip.DryRun = &planned.Offset, false
			done, err := request(r, r.Skip, skip)
			if err != nil {
				return r.failed(err)
			}
			return r.result(done, "skipped %s", what)
		})
	})
}
