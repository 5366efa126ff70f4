package cli

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/program/exit"
)

var popColumns = messageColumns("ATTEMPT", "how often it has been delivered, including this time")

func popCommand(c *console) *cli.Command {
	r := c.newRemote("pop", "QUEUE", "claim messages",
		`Claims and prints messages of a queue. Without -ack they are leased, and are
delivered again when the lease expires. Exits with 6 if there are no messages.`+popColumns.help("Columns"))
	p := client.Pop{Batch: 1, Partitions: 1}
	r.stringFlag(&p.Partition, "partition", "claim only from this partition")
	r.stringFlag(&p.Group, "group", "consumer group (default: the queue's own group)")
	r.stringFlag(&p.Mode, "mode", "where a new group starts: new or all")
	r.stringFlag(&p.Worker, "worker", "the `NAME` under which leases and workers list this pop")
	r.intFlag(&p.Batch, "n", "maximum number of messages")
	r.intFlag(&p.Partitions, "partitions", "maximum number of partitions to claim from")
	r.secondsFlag(&p.LeaseSeconds, "lease", "lease time, in seconds or as a `SPAN` such as 2m; 0 uses the queue's lease time")
	r.durationFlag(&p.Wait, "wait", "how long to wait for messages, at most 60s")
	r.boolFlag(&p.AutoAck, "ack", "acknowledge the messages as they are claimed")
	return r.action(1, 1, func() int {
		// The broker would treat an unknown mode as "all".
		if err := cmp.Or(oneOf("mode", p.Mode, "new", "all"), inRange("n", p.Batch, 1, 100_000),
			inRange("partitions", p.Partitions, 1, 64), inRange("lease", p.LeaseSeconds, 0, math.MaxInt32)); err != nil {
			return r.usageError(err)
		}
		p.Queue, p.Wait = r.arg(0), min(p.Wait, time.Minute)
		unknown := r.missing(p.Queue, "") != "" // before the pop, which may create the queue
		ctx, cancel := r.ctx(p.Wait)
		defer cancel()
		claimed, err := r.Claim(ctx, p)
		if err != nil {
			return r.failed(err)
		}
		messages := claimed.Messages
		if len(messages) == 0 {
			missing, pauses := r.missing(p.Queue, p.Partition), r.pauses()
			if unknown && r.missing(p.Queue, "") == "" {
				missing = fmt.Sprintf("queue %q did not exist; this pop has created it", p.Queue)
			}
			if claimed.Paused {
				pauses = cmp.Or(pauses, popsPaused)
			} else if missing == "" {
				missing = fmt.Sprintf("no messages to claim in queue %q%s", p.Queue, r.whyHint(p.Queue, cmp.Or(p.Group, client.DefaultGroup)))
			}
			r.note("%s", strings.Trim(missing+"; "+pauses, "; "))
		}
		code := r.printMessages(messages, popColumns, func(m *client.Message) any { return m.Attempt })
		if code == exit.OK && !p.AutoAck && !r.json {
			c.printf("lease %s\n", escape(messages[0].LeaseID))
		}
		return code
	})
}
