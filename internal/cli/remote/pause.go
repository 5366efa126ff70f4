package remote

import (
	"cmp"
	"context"
	"time"

	"github.com/urfave/cli/v3"

	"queend/api/wire"
	"queend/client"
	"queend/internal/cli/command"
)

func groupPauseCommand(c *command.Console) *cli.Command {
	r := New(c, "group pause", "GROUP QUEUE", "stop the deliveries to a group",
		`Stops the deliveries of a queue to one group. Its workers can still acknowledge what
they hold, its pops keep waiting, and other groups go on.`)
	var length time.Duration
	r.SpanFlag(&length, "for", "resume after this `SPAN`, such as 10m (default: wait for group resume)")
	var key string
	r.StringFlag(&key, "key", "pause only this `KEY` of the group's flow policy; that never shortens an earlier pause")
	return r.Action(2, 2, func() int {
		if err := r.NotEmpty("key"); err != nil {
			return r.UsageError(err)
		}
		if key != "" {
			return r.setKeyPause(func(ctx context.Context, s client.Subscription) (client.FlowKey, error) {
				return r.PauseKey(ctx, s, key, length)
			})
		}
		return r.setPause(func(ctx context.Context, s client.Subscription) (client.PauseState, error) {
			return r.Pause(ctx, s, length)
		})
	})
}

func groupResumeCommand(c *command.Console) *cli.Command {
	r := New(c, "group resume", "GROUP QUEUE", "end the pause of a group", "Ends the pause of a group on a queue.")
	var key string
	r.StringFlag(&key, "key", "end the pause of this `KEY` instead")
	return r.Action(2, 2, func() int {
		if !r.Spec.IsSet("key") {
			return r.setPause(r.Resume)
		}
		return r.setKeyPause(func(ctx context.Context, s client.Subscription) (client.FlowKey, error) {
			return r.ResumeKey(ctx, s, key)
		})
	})
}

func (r *Remote) setPause(change func(context.Context, client.Subscription) (client.PauseState, error)) int {
	if _, err := r.findSubscription(r.subscription()); err != nil {
		return r.Failed(err)
	}
	state, err := Request(r, change, r.subscription())
	switch {
	case err != nil:
		return r.Failed(err)
	case !state.Paused:
		r.notePausedKeys(r.subscription())
		return r.Result(state, "group %q receives the messages of queue %q", state.Group, state.Queue)
	}
	resume := r.commandLine("group resume", nil, state.Group, state.Queue)
	until := cmp.Or(wire.OrZero(state.Until).String(), "you run: "+resume)
	return r.Result(state, "group %q is paused on queue %q until %s", state.Group, state.Queue, until)
}

func (r *Remote) setKeyPause(change func(context.Context, client.Subscription) (client.FlowKey, error)) int {
	s := r.subscription()
	k, err := Request(r, change, s)
	switch {
	case err != nil:
		return r.Failed(r.nameMissingGroup(s, err))
	case k.HeldBy != "key_paused":
		return r.Result(k, "key %q is not paused for group %q on queue %q", k.Key, s.Group, s.Queue)
	}
	until := cmp.Or(k.Until, "you run: "+r.commandLine("group resume", []string{"-key", k.Key}, s.Group, s.Queue))
	return r.Result(k, "key %q is paused for group %q on queue %q until %s", k.Key, s.Group, s.Queue, until)
}
