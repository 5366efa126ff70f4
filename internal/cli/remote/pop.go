package remote

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

var popColumns = messageColumns("ATTEMPT", "how often it has been delivered, including this time")

func PopCommand(c *command.Console) *cli.Command {
	r := New(c, "pop", "QUEUE", "claim messages",
		`Claims and prints messages of a queue. Without -ack they are leased, and are
delivered again when the lease expires. Exits with 6 if there are no messages.`+filterHelp+popColumns.Help("Columns"))
	p := client.Pop{Batch: 1}
	r.StringFlag(&p.Partition, "partition", "claim only from this partition")
	r.StringFlag(&p.Group, "group", "consumer group (default: the queue's own group)")
	r.StringFlag(&p.Mode, "mode", "where a new group starts: new or all")
	r.filterFlag(&p.Where, groupWhereUsage)
	r.StringFlag(&p.Worker, "worker", "the `NAME` under which leases and workers list this pop")
	r.IntFlag(&p.Batch, "n", "maximum number of messages")
	r.IntFlag(&p.Partitions, "partitions",
		"maximum number of partitions to claim from (default: 1, or up to 64 if parallel or conflating)")
	r.IntFlag(&p.PerPartition, "per-partition",
		"maximum number of messages from one partition (default: no limit)")
	r.SecondsFlag(&p.LeaseSeconds, "lease", "lease time, in seconds or as a `SPAN` such as 2m; 0 uses the queue's lease time")
	r.DurationFlag(&p.Wait, "wait", "how long to wait for messages, at most 60s")
	r.BoolFlag(&p.AutoAck, "ack", "acknowledge the messages as they are claimed")
	inRangeIfSet := func(name string, n, most int) error {
		if !r.Spec.IsSet(name) {
			return nil
		}
		return command.InRange(name, n, 1, most)
	}
	return r.Action(1, 1, func() int {
		// The broker would treat an unknown mode as "all".
		if err := cmp.Or(command.OneOf("mode", p.Mode, "new", "all"), command.InRange("n", p.Batch, 1, 100_000),
			inRangeIfSet("partitions", p.Partitions, 64), inRangeIfSet("per-partition", p.PerPartition, 100_000),
			command.InRange("lease", p.LeaseSeconds, 0, math.MaxInt32)); err != nil {
			return r.UsageError(err)
		}
		p.Queue, p.Wait = r.Arg(0), min(p.Wait, time.Minute)
		unknown := r.missing(p.Queue, "") != "" // before the pop, which may create the queue
		ctx, cancel := r.Context(p.Wait)
		defer cancel()
		claimed, err := r.Claim(ctx, p)
		if err != nil {
			return r.Failed(err)
		}
		messages := claimed.Messages
		if len(messages) == 0 {
			missing, pauses := r.missing(p.Queue, p.Partition), r.pauses()
			if unknown && r.missing(p.Queue, "") == "" {
				missing = fmt.Sprintf("queue %q did not exist; this pop has created it%s", p.Queue, r.ephemeralHint(p.Queue))
			}
			if claimed.Paused {
				pauses = cmp.Or(pauses, PopsPaused)
			} else if missing == "" {
				missing = fmt.Sprintf("no messages to claim in queue %q%s", p.Queue, r.whyHint(p.Queue, cmp.Or(p.Group, client.DefaultGroup)))
			}
			r.Note("%s", strings.Trim(missing+"; "+pauses, "; "))
		}
		code := r.printMessages(messages, popColumns, func(m *client.Message) any { return m.Attempt })
		if code == exit.OK && !p.AutoAck && !r.JSON {
			c.Printf("lease %s\n", command.Escape(messages[0].LeaseID))
		}
		return code
	})
}
