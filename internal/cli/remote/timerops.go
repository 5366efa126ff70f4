package remote

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v3"

	"queend/client"
	"queend/internal/cli/command"
)

// countTimers words a number of timers, of which some may be delayed messages.
func countTimers(n int64) string {
	if n == 1 {
		return "1 pending timer or delayed message"
	}
	return fmt.Sprintf("%d pending timers and delayed messages", n)
}

// cancelTimers cancels the timers that it has counted for the user, and no later ones.
func (r *Remote) cancelTimers(g *guard, s client.TimerSelection) int {
	which := fmt.Sprintf("of queue %q", s.Queue)
	if s.Prefix != "" {
		which += fmt.Sprintf(" with the prefix %q", s.Prefix)
	}
	s.DryRun = true
	planned, err := Request(r, r.CancelTimers, s)
	if err != nil {
		return r.Failed(err)
	}
	return g.run(fmt.Sprintf("cancel %s %s", countTimers(planned.Cancelled), which), planned, func() int {
		s.DryRun, s.Before = false, planned.Before.Time()
		done, err := Request(r, r.CancelTimers, s)
		if err != nil {
			return r.Failed(err)
		}
		return r.Result(done, "cancelled %s %s", countTimers(done.Cancelled), which)
	})
}

func timerFireCommand(c *command.Console) *cli.Command {
	r := New(c, "timer fire", "QUEUE KEY", "push the message of a timer now",
		`Pushes the message of a pending timer now, and ends the timer. A recurring timer
sends an extra message and keeps its schedule. Exits with 1 and leaves the timer as
it is if firing is switched off or the queue is full.`+ConfirmHelp)
	g := r.guard()
	return r.Action(2, 2, func() int {
		queue, key := r.Arg(0), r.Arg(1)
		t, err := r.ReadTimer(queue, key)
		if err != nil {
			return r.Failed(err)
		}
		name := fmt.Sprintf("timer %q of queue %q", key, queue)
		plan := fmt.Sprintf("fire %s now, instead of at %s", name, t.DeliverAt)
		if t.Cron != "" {
			plan = fmt.Sprintf("fire %s now, and again at %s", name, t.DeliverAt)
		}
		return g.run(plan, map[string]any{"queue": queue, "timerKey": key, "deliverAt": t.DeliverAt, "dryRun": true}, func() int {
			fired, err := Read(r, func(ctx context.Context) (client.TimerResult, error) { return r.FireTimer(ctx, queue, key) })
			switch {
			case err != nil:
				return r.Failed(err)
			case fired.Status == "duplicate":
				return r.Result(fired, "ended %s without a message, because its partition has the transaction id %q already", name, fired.TransactionID)
			case fired.DeliverAt != "":
				return r.Result(fired, "fired %s, which is due again at %s", name, fired.DeliverAt)
			}
			return r.Result(fired, "fired %s", name)
		})
	})
}
