package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
	"queend/internal/cli/exit"
)

const flowDescription = `Shows the flow policy of a group on a queue, or changes the fields that the flags name
and keeps all others. The value 0 removes a limit. With a policy, the keys take turns,
where the key of a partition is its name up to the first separator:

  queend group flow mailer -queue emails -key-separator / -rate 100 -key-concurrency 5

The group need not exist yet. Without flags, the command exits with 6 if there is no
policy. -remove asks, and without a terminal it needs -yes.`

// flowOptions holds the flags of group flow.
type flowOptions struct {
	*Remote
	consent          *guard
	queue, separator string
	group, perKey    *limitFlags
	remove           bool
}

func groupFlowCommand(c *command.Console) *cli.Command {
	o := &flowOptions{Remote: New(c, "group flow", "GROUP [QUEUE]", "show or change a group's limits and fairness", flowDescription)}
	o.StringFlag(&o.queue, "queue", "the queue, unless it follows the group")
	o.StringFlag(&o.separator, "key-separator", "a key ends before this `TEXT`; an empty one makes each partition a key")
	o.group, o.perKey = o.limitFlags("", "the group"), o.limitFlags("key-", "each key")
	o.perKey.addWeight("each key")
	o.BoolFlag(&o.remove, "remove", "remove the policy with its overrides and pauses")
	o.consent = o.guard()
	return o.Action(1, 2, o.run)
}

func (o *flowOptions) run() int {
	changes := o.Spec.IsSet("key-separator") || o.group.given() || o.perKey.given()
	switch {
	case o.Spec.IsSet("queue") == (len(o.Args) == 2):
		return o.UsageError(errors.New("name one queue, after the group or with -queue"))
	case changes && o.remove:
		return o.UsageError(errors.New("-remove removes the whole policy, so it takes no limits; 0 removes one limit"))
	}
	s := client.Subscription{Group: o.Arg(0), Queue: cmp.Or(o.queue, o.Arg(1))}
	flow, err := Request(o.Remote, o.Flow, s)
	switch {
	case err != nil:
		return o.Failed(o.nameMissingGroup(s, err))
	case changes:
		return o.change(s, flow.FlowPolicy)
	case !flow.Exists() && o.remove:
		return o.Failed(fmt.Errorf("group %q has no flow policy on queue %q", s.Group, s.Queue))
	case !flow.Exists():
		o.Note("group %q has no flow policy on queue %q", s.Group, s.Queue)
		return exit.Empty
	case o.remove:
		return o.removePolicy(s)
	}
	return o.printFlow(&flow)
}

func (o *flowOptions) change(s client.Subscription, policy client.FlowPolicy) int {
	if o.Spec.IsSet("key-separator") {
		policy.KeySeparator = o.separator
	}
	whole := client.KeyLimits{Concurrency: policy.Concurrency, Rate: policy.Rate}
	if err := cmp.Or(o.group.apply(&whole), o.perKey.apply(&policy.PerKey)); err != nil {
		return o.UsageError(err)
	}
	policy.Concurrency, policy.Rate = whole.Concurrency, whole.Rate
	if o.consent.dryRun {
		o.Note("nothing was changed; this would be the policy")
		return o.printFlow(&client.Flow{FlowPolicy: policy})
	}
	flow, err := Request(o.Remote, func(ctx context.Context, p client.FlowPolicy) (client.Flow, error) {
		return o.SetFlow(ctx, s, p)
	}, policy)
	if err != nil {
		return o.Failed(err)
	}
	for _, warning := range flow.Warnings {
		o.Note("%s", warning)
	}
	return o.printFlow(&flow)
}

func (o *flowOptions) removePolicy(s client.Subscription) int {
	what := fmt.Sprintf("the flow policy of group %q on queue %q, with its overrides and pauses", s.Group, s.Queue)
	report := map[string]any{"group": s.Group, "queue": s.Queue, "dryRun": o.consent.dryRun}
	return o.consent.run("remove "+what, report, func() int {
		if _, err := Request(o.Remote, o.DeleteFlow, s); err != nil {
			return o.Failed(err)
		}
		return o.Result(report, "removed %s", what)
	})
}

func (r *Remote) printFlow(f *client.Flow) int {
	if r.JSON {
		r.PrintJSON(f)
		return exit.OK
	}
	separator := "none, so each partition is a key"
	if f.KeySeparator != "" {
		separator = fmt.Sprintf("%q", f.KeySeparator)
	}
	t := r.NewTable(nil)
	t.Row("key separator", separator)
	t.Row("concurrency", describeConcurrency(f.Concurrency))
	t.Row("rate", describeRate(f.Rate))
	t.Row("key concurrency", describeConcurrency(f.PerKey.Concurrency))
	t.Row("key rate", describeRate(f.PerKey.Rate))
	t.Row("key weight", max(f.PerKey.Weight, 1))
	if f.Leased != nil {
		t.Row("leased", *f.Leased)
	}
	if f.Tokens != nil {
		t.Row("tokens", *f.Tokens)
	}
	t.Flush()
	return exit.OK
}

func describeConcurrency(n int64) string {
	if n == 0 {
		return "no limit"
	}
	return fmt.Sprint(n)
}

func describeRate(r client.Rate) string {
	if r.Messages == 0 {
		return "no limit"
	}
	return fmt.Sprintf("%d in %d s with a burst of %d", r.Messages, max(r.PerSeconds, 1), cmp.Or(r.Burst, defaultBurst(r)))
}
