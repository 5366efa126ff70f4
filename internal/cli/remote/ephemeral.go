package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

// maxEphemeralBatch is the most messages of one push or pop.
const maxEphemeralBatch = 10_000

// EphemeralCommand calls its argument NAME, because QUEUE is completed with the names of durable queues.
func EphemeralCommand(c *command.Console) *cli.Command {
	return command.NewParent(c, "ephemeral", "work on queues that exist only in memory",
		"Works on ephemeral queues, which a restart or a change of leader empties.",
		ephemeralListCommand(c), ephemeralShowCommand(c), ephemeralConfigureCommand(c), ephemeralPushCommand(c),
		ephemeralPopCommand(c), ephemeralResetCommand(c), ephemeralDeleteCommand(c))
}

var ephemeralColumns = command.Columns{
	{"QUEUE", "its name"},
	{"TIER", "declared, or implicit if a push or a pop has created it"},
	{"DEPTH", "the messages that it holds"},
	{"BYTES", "the size of their payloads"},
	{"GROUPS", "the groups that have popped from it"},
	{"DROPPED", "messages lost to its bounds, its lifetime or its retry limit"},
}

func ephemeralListCommand(c *command.Console) *cli.Command {
	r := New(c, "ephemeral list", "", "list the ephemeral queues",
		"Lists the ephemeral queues by name. Exits with 6 if there are none."+ephemeralColumns.Help("Columns"))
	return r.listAction(0, func(n int) int {
		queues, err := collect(r, n, func(after string, limit int) ([]client.EphemeralQueue, string, error) {
			ctx, cancel := r.Context(0)
			defer cancel()
			return r.EphemeralQueues(ctx, after, limit)
		})
		return printList(r, "ephemeral queues", ephemeralColumns, queues, err, func(q *client.EphemeralQueue) []any {
			dropped := command.Highlight(command.Yellow, q.Drops.Bounds+q.Drops.TTL+q.Drops.Retry)
			return []any{q.Queue, q.Tier, q.Depth, command.FormatBytes(q.Bytes), q.Groups, dropped}
		})
	})
}

var ephemeralGroupColumns = command.Columns{
	{"GROUP", "its name"},
	{"PENDING", "the messages that it has not finished"},
	{"SKIPPED", "those that were dropped before it had read them"},
}

func ephemeralShowCommand(c *command.Console) *cli.Command {
	r := New(c, "ephemeral show", "NAME", "show the depth, options and groups of an ephemeral queue",
		"Shows what a queue holds, its options in force, and its first 1,000 groups. -json has\nthe partitions too."+
			ephemeralGroupColumns.Help("Columns"))
	var group string
	r.StringFlag(&group, "group", "count only what the group of this `NAME` has not finished")
	return r.Action(1, 1, func() int {
		depth, err := r.ephemeralDepth(group)
		if err != nil {
			return r.Failed(err)
		}
		r.Result(depth, "%s: %s, %s in %s", describeEphemeral(depth), depth.Tier, command.FormatBytes(depth.Bytes),
			command.Count(depth.Pending, "pending message"))
		r.printEphemeralOptions(depth.Options)
		if !r.JSON && len(depth.Groups) > 0 {
			t := r.NewTable(ephemeralGroupColumns)
			for _, g := range depth.Groups {
				t.Row(g.Name, g.Pending, command.Highlight(command.Yellow, g.Skipped))
			}
			t.Flush()
		}
		if depth.Truncated {
			r.Note("there are more groups; -group shows any of them")
		}
		return exit.OK
	})
}

func (r *Remote) ephemeralDepth(group string) (client.EphemeralDepth, error) {
	return Read(r, func(ctx context.Context) (client.EphemeralDepth, error) {
		return r.EphemeralDepth(ctx, r.Arg(0), group)
	})
}

// printEphemeralOptions prints them as flags, because a configure must repeat those that are to stay.
func (r *Remote) printEphemeralOptions(o client.EphemeralOptions) {
	if !r.JSON {
		r.Printf("options in force:\n  -max-bytes %d -max-length %d -policy %s -ttl %d\n", o.MaxBytes, o.MaxLength, command.Escape(o.Policy), o.TTLSeconds)
		r.Printf("  -lease %d -retry-limit %d -window-ms %d -window-count %d\n", o.LeaseSeconds, o.RetryLimit, o.WindowBuffer.MS, o.WindowBuffer.Count)
	}
}

func describeEphemeral(d client.EphemeralDepth) string {
	return fmt.Sprintf("ephemeral queue %q", d.Queue)
}

func ephemeralConfigureCommand(c *command.Console) *cli.Command {
	r := New(c, "ephemeral configure", "NAME", "declare an ephemeral queue",
		`Declares a queue, or replaces its declaration: an option that is not given returns to
its default. The declaration survives a restart, and the messages do not. Prints the
options in force, in which a value above the broker's ceiling is lowered to it.`)
	var o client.EphemeralOptions
	r.sizeFlag(&o.MaxBytes, "max-bytes", "most `BYTES` of payloads that it holds, or a size such as 1MiB")
	r.IntFlag(&o.MaxLength, "max-length", "most messages that it holds")
	r.StringFlag(&o.Policy, "policy", "what it does when it is full: reject or dropOldest")
	r.SecondsFlag(&o.TTLSeconds, "ttl", "drop messages after these `SECONDS`, or a span such as 5m")
	r.SecondsFlag(&o.LeaseSeconds, "lease", "lease messages for these `SECONDS`, or a span")
	r.IntFlag(&o.RetryLimit, "retry-limit", "most deliveries of a message to one group")
	r.IntFlag(&o.WindowBuffer.MS, "window-ms", "how long a waiting pop collects messages")
	r.IntFlag(&o.WindowBuffer.Count, "window-count", "how many messages a waiting pop collects")
	return r.Action(1, 1, func() int {
		err := command.OneOf("policy", o.Policy, "reject", "dropOldest")
		if r.Spec.IsSet("retry-limit") { // the client would take 0 for the default
			err = cmp.Or(err, command.InRange("retry-limit", o.RetryLimit, 1, math.MaxInt32))
		}
		if err != nil {
			return r.UsageError(err)
		}
		ctx, cancel := r.Context(0)
		defer cancel()
		if err := r.ConfigureEphemeral(ctx, r.Arg(0), o); err != nil {
			return r.Failed(err)
		}
		depth, err := r.ephemeralDepth(client.DefaultGroup) // one group is counted faster than all
		if err != nil {
			return r.Failed(fmt.Errorf("the queue is declared, but its options cannot be read: %w", err))
		}
		r.Result(map[string]any{"queue": depth.Queue, "options": depth.Options}, "declared %s", describeEphemeral(depth))
		r.printEphemeralOptions(depth.Options)
		return exit.OK
	})
}

func ephemeralPushCommand(c *command.Console) *cli.Command {
	r := New(c, "ephemeral push", "NAME PAYLOAD...", "push to an ephemeral queue",
		"Pushes all payloads or none, and creates the queue if necessary."+command.ValueHelp("PAYLOAD"))
	var partition string
	r.StringFlag(&partition, "partition", "partition of the messages")
	read := r.ValueFlag("PAYLOAD")
	return r.Action(2, 1+maxEphemeralBatch, func() int {
		payloads := make([]json.RawMessage, len(r.Args)-1)
		for i, arg := range r.Args[1:] {
			var err error
			if payloads[i], err = read(arg); err != nil {
				return r.Failed(fmt.Errorf("payload %d: %w", i+1, err))
			}
		}
		ctx, cancel := r.Context(0)
		defer cancel()
		if err := r.PushEphemeral(ctx, r.Arg(0), partition, payloads...); err != nil {
			return r.Failed(err)
		}
		return r.Result(map[string]int{"pushed": len(payloads)}, "pushed %s", command.Count(len(payloads), "message"))
	})
}

var ephemeralPopColumns = command.Columns{
	{"ID", "by which an ack names the message"},
	{"PARTITION", "the partition that holds it"},
	{"ATTEMPT", "how often it has been delivered, including this time"},
	{"PAYLOAD", "the first 100 characters; -json prints all"},
}

func ephemeralPopCommand(c *command.Console) *cli.Command {
	r := New(c, "ephemeral pop", "NAME", "take messages from an ephemeral queue",
		`Takes and prints messages. Without -ack they are leased, and come back when the lease
expires: no command acks them later, only POST /api/v1/ephemeral/ack does. The pop
creates its queue and its group, for which the queue then keeps every message. Exits
with 6 if there are no messages.`+ephemeralPopColumns.Help("Columns"))
	p := client.EphemeralPop{Batch: 1}
	r.StringFlag(&p.Partition, "partition", "take only from this partition")
	r.StringFlag(&p.Group, "group", "`NAME` of the consumer group (default: the queue's own group)")
	r.IntFlag(&p.Batch, "n", "maximum number of messages")
	r.DurationFlag(&p.Wait, "wait", "how long to wait for messages, at most 5m")
	r.BoolFlag(&p.AutoAck, "ack", "acknowledge the messages as they are taken")
	return r.Action(1, 1, func() int {
		if err := cmp.Or(r.NotEmpty("partition", "group"), command.InRange("n", p.Batch, 1, maxEphemeralBatch)); err != nil {
			return r.UsageError(err)
		}
		p.Queue, p.Wait = r.Arg(0), min(max(p.Wait, 0), 5*time.Minute)
		ctx, cancel := r.Context(p.Wait)
		defer cancel()
		messages, err := r.PopEphemeral(ctx, p)
		return printList(r, "messages", ephemeralPopColumns, messages, err, func(m *client.EphemeralMessage) []any {
			return []any{command.Detail(m.ID), m.Partition, m.Attempts, command.Excerpt(command.PayloadText(m.Payload))}
		})
	})
}

func ephemeralResetCommand(c *command.Console) *cli.Command {
	r := New(c, "ephemeral reset", "NAME", "drop the messages of an ephemeral queue",
		"Drops all messages and leases. The queue keeps its groups and its declaration."+ConfirmHelp)
	return r.destroyEphemeral("reset", func(ctx context.Context, what string) (any, string, error) {
		dropped, err := r.ResetEphemeral(ctx, r.Arg(0))
		text := fmt.Sprintf("dropped %s of %s", command.Count(dropped, "message"), what)
		return map[string]any{"queue": r.Arg(0), "dropped": dropped}, text, err
	})
}

func ephemeralDeleteCommand(c *command.Console) *cli.Command {
	r := New(c, "ephemeral delete", "NAME", "delete an ephemeral queue",
		"Deletes a queue with its messages, its groups and its declaration."+ConfirmHelp)
	return r.destroyEphemeral("delete", func(ctx context.Context, what string) (any, string, error) {
		deleted, err := r.DeleteEphemeral(ctx, r.Arg(0))
		return map[string]any{"queue": r.Arg(0), "deleted": deleted}, "deleted " + what, err
	})
}

// destroyEphemeral completes a command that asks first. apply returns what to print with and without -json.
func (r *Remote) destroyEphemeral(verb string, apply func(ctx context.Context, what string) (any, string, error)) *cli.Command {
	g := r.guard()
	return r.Action(1, 1, func() int {
		depth, err := r.ephemeralDepth("")
		if err != nil {
			return r.Failed(err)
		}
		what := describeEphemeral(depth)
		plan := fmt.Sprintf("%s %s, which holds %s", verb, what, command.Count(depth.Pending, "message"))
		return g.run(plan, map[string]any{"queue": depth.Queue, "pending": depth.Pending, "dryRun": true}, func() int {
			ctx, cancel := r.Context(0)
			defer cancel()
			result, text, err := apply(ctx, what)
			if err != nil {
				return r.Failed(err)
			}
			return r.Result(result, "%s", text)
		})
	})
}
