package fuzz

import (
	"fmt"
	"slices"

	"queend"
	"queend/internal/job"
	"queend/internal/state"
)

func scopeOf(queue, group string) job.Scope {
	return job.Scope{Tenant: state.DefaultTenant, Queue: queue, Group: group}
}

func (h *harness) lookUp(scope job.Scope, refs ...job.Ref) ([]job.Job, error) {
	return h.b.Jobs.Get(h.ctx, job.Query{Scope: scope, Jobs: refs})
}

// place is where a retained message is.
type place struct {
	partition string
	offset    queend.Offset
}

// verifyListings checks that each of some jobs is listed once, in its state (J9).
func (h *harness) verifyListings(scope job.Scope, known []job.Job) error {
	listed, timers := map[place][]job.State{}, map[string]bool{}
	for _, s := range jobStates {
		query := job.ListQuery{Scope: scope, State: s, Limit: 7}
		for more := true; more; more = query.After != "" {
			page, err := h.b.Jobs.List(h.ctx, query)
			if err != nil {
				return fmt.Errorf("listing %s: %w", s, err)
			}
			for i := range page.Jobs {
				got := &page.Jobs[i]
				at := place{got.Current.Partition, got.Offset}
				listed[at], timers[got.Timer] = append(listed[at], got.State), true
			}
			query.After = page.Next
		}
	}
	for i := range known {
		one := &known[i]
		got := listed[place{one.Current.Partition, one.Offset}]
		hasNoLetter := one.State == failed && one.DeadLetter.IsZero()
		switch {
		case one.Timer != "" && timers[one.Timer] != (one.State == scheduled):
			return fmt.Errorf("J9: the timer of %s is %s, and listed: %t", one.ID, one.State, timers[one.Timer])
		case one.Offset == queend.NoOffset, hasNoLetter && len(got) == 0:
		case !slices.Equal(got, []job.State{one.State}):
			return fmt.Errorf("J9: %s:%d is %s, and listed as %q", one.Current.Partition, one.Offset, one.State, got)
		}
	}
	return nil
}

// noteAt names an annotation in the broker's memory.
type noteAt struct {
	kind         state.AnnotationKind
	queue, group string
	place
}

// notes returns those about messages whose partitions exist.
func (h *harness) annotations() map[noteAt]bool {
	e, all := h.b.Engine, map[noteAt]bool{}
	e.Locked(func() {
		for _, kind := range []state.AnnotationKind{state.Cancellation, state.Progress} {
			for n := range e.State.AnnotationsFrom(state.AnnotationKey{Kind: kind}) {
				if p := e.State.Partitions.Peek(n.At.Partition); p != nil {
					all[noteAt{kind, p.Queue.Name, n.Group, place{p.Name, n.At.Offset}}] = true
				}
			}
		}
	})
	return all
}

// verifyNothingIsLeft deletes some queues, after which no annotation and no outcome may be left.
func (h *harness) verifyNothingIsLeft(queues ...string) (err error) {
	for _, name := range queues {
		if _, err := h.b.Admin.DeleteQueue(h.ctx, state.DefaultTenant, name); err != nil {
			return err
		}
	}
	h.b.Jobs.Sweep()
	e := h.b.Engine
	e.Locked(func() {
		for _, q := range e.State.Queues {
			if owner := q.OutcomeOwner(); owner != 0 && e.State.Queues[owner] == nil {
				err = fmt.Errorf("J5: the outcomes of queue %d are left", owner)
			}
		}
		if n := e.State.JobAnnotations.Len(); n > 0 {
			err = fmt.Errorf("%d notes are left", n)
		}
	})
	return err
}

// timeoutGrace is how late the broker may be in ending a lease at its limit, before that expires as usual (A21).
const timeoutGrace = 10 * second

// runLimit returns the limit of a lease that began at a time.
func runLimit(claimed, seconds int64) int64 {
	if seconds == 0 {
		return state.Never
	}
	return claimed + seconds*second
}

// outlast returns until when a lease is live unless the broker ends it.
func outlast(until, limit int64) int64 {
	if until < limit {
		return until
	}
	return max(until, limit+timeoutGrace)
}
