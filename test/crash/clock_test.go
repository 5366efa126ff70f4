//go:build linux

package crash

import (
	"context"
	"errors"

	"queend/internal/inspect"
	"queend/internal/queue/produce"
	"queend/internal/state"
)

// setBack pushes a message before and after a step backwards of the system clock, and then corrects
// the clock.
func (r *rig) setBack(ctx context.Context, c *call) error {
	var errs []error
	for _, wrongBy := range []int64{-2 * state.Second, 0} {
		_, err := r.b.Producer.Push(ctx, nil, state.DefaultTenant, nil, []produce.PushItem{{Queue: steppedQueue, Partition: c.Name, Payload: []byte("1")}})
		r.wrongBy.Store(wrongBy)
		errs = append(errs, err, r.b.Timers.Fire()) // which notices the step
	}
	return errors.Join(errs...)
}

const steppedQueue = "stepped"

// checkSteps checks that a message which was pushed after a step has kept its createdAt.
func (c *checker) checkSteps(ctx context.Context) {
	for _, e := range c.certain.events {
		if e.Op != "set-back" {
			continue
		}
		entry := inspect.FetchEntry{Queue: steppedQueue, Partition: e.Name, MaxBytes: 1 << 10}
		got, err := c.r.b.Query.Fetch(ctx, inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{entry}})
		if !c.must("fetch", err) {
			return
		}
		switch messages := got[0].Records; {
		case len(messages) < 2 && e.done != never:
			c.fail("%s was acknowledged and is lost", e.Name)
		case len(messages) < 2:
		case messages[1].Time < messages[0].Time || c.r.b.Clock().Status().LastStepAt == 0:
			c.fail("%s: the step is lost, or createdAt falls from %d to %d", e.Name, messages[0].Time, messages[1].Time)
		}
	}
}
