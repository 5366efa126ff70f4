package timer

import (
	"context"
	"fmt"

	"queend/internal/engine"
	"queend/internal/state"
)

// CancelFor cancels the timers of a queue that would push to a matching partition, and returns how many. Only its body
// names that partition, so it reads all of them. After an error some may be left, which a repeated call cancels.
func (svc *Service) CancelFor(
	ctx context.Context, queue state.QueueKey, matches func(partition string) bool, dryRun bool,
) (n int64, err error) {
	var timers state.View[state.Timer]
	svc.engine.Locked(func() { timers = svc.state.Timers.Frozen() })
	c := partitionCancel{svc: svc, matches: matches, dryRun: dryRun}
	size := int64(0)
	for t := range withPrefix(timers, Selection{Tenant: queue.Tenant, Queue: queue.Name}) {
		c.step, size = append(c.step, t), size+t.BodyBytes
		if len(c.step) < cancelStep && size < stepBytes {
			continue
		}
		if err := c.finishStep(ctx); err != nil {
			return c.cancelled, err
		}
		size = 0
	}
	err = c.finishStep(ctx)
	return c.cancelled, err
}

// partitionCancel is a CancelFor in progress.
type partitionCancel struct {
	svc       *Service
	matches   func(partition string) bool
	dryRun    bool
	step      []state.Timer
	cancelled int64
	steps     int
}

// finishStep reads a timer again if it has been replaced, or its body has moved.
func (c *partitionCancel) finishStep(ctx context.Context) (err error) {
	for len(c.step) > 0 && err == nil {
		if ctx.Err() != nil {
			return engine.ErrReadDeadline
		}
		read := c.svc.readBodies(engine.TaskOf(ctx), c.step)
		c.step = c.step[:0]
		c.svc.engine.Locked(func() { err = c.cancel(read) })
	}
	c.steps++
	if err == nil && c.steps%cancelAhead == 0 {
		err = c.svc.engine.AwaitAll(ctx)
	}
	return err
}

// cancel must be called under the lock.
func (c *partitionCancel) cancel(read []stored) error {
	svc := c.svc
	rec, n := svc.engine.Begin(), 0
	for i := range read {
		t := &read[i]
		switch current, found := svc.state.Timers.Get(t.Key); {
		case !found:
		case current.Body != t.Body:
			c.step = append(c.step, current)
		case t.retry:
			return fmt.Errorf("timer %q of queue %q: %w", t.Name, t.Space, t.err)
		case t.err != nil:
			const text = "cancel timer %q of queue %q first, because its partition is unknown: %v"
			return engine.Refuse(engine.CodeConflict, fmt.Sprintf(text, t.Name, t.Space, t.err))
		case c.matches(t.body.Partition):
			svc.cancel(rec, t)
			n++
		}
	}
	c.cancelled += int64(n)
	if !c.dryRun {
		svc.engine.Commit(rec)
		svc.counters.Cancelled += uint64(n)
	}
	return nil
}
