package erase

import (
	"context"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// No index leads from a partition to its results or traces, so a count reads those of all. These bound that work.
const (
	maxCounted      = 1 << 20
	maxCountedBytes = 256 << 20
	countStep       = 1024
	countStepBytes  = 4 << 20
)

// counter counts the messages of shared partitions that an erasure would redact.
type counter struct {
	svc             *Service
	redactor        *redactor
	messages, bytes int
}

func (svc *Service) countShared(ctx context.Context, x *erasure, res *Result) error {
	all := *x
	all.removedAt = state.Never
	c := counter{svc: svc, redactor: svc.newRedactor(engine.Request, []erasure{all})}
	var outcomeQueue, traces []*state.Partition
	svc.engine.Locked(func() {
		if p := svc.state.PartitionNamed(x.Tenant, state.TracesQueue, state.TracesPartition); p != nil {
			traces = append(traces, p)
		}
		if q := svc.state.Names[x.QueueKey]; q != nil && svc.state.OutcomeQueueOf(q) != nil {
			outcomeQueue = svc.state.Partitions.GetAll(slices.Collect(svc.state.OutcomeQueueOf(q).Walk().Rest()))
			outcomeQueue = slices.DeleteFunc(outcomeQueue, func(p *state.Partition) bool {
				return !outcome.HoldsJobs(p)
			})
		}
	})
	for _, kind := range []struct {
		partitions []*state.Partition
		count      *int64
	}{{outcomeQueue, &res.Results}, {traces, &res.Traces}} {
		c.messages, c.bytes = 0, 0
		for _, p := range kind.partitions {
			whole, err := c.count(ctx, p, kind.count)
			if err != nil && !store.IsDamage(err) { // the scrub reports that, and the messages need not wait for it
				return err
			}
			res.Partial = res.Partial || !whole
		}
	}
	return nil
}

// count adds the matches in a partition to n, and reports whether it has seen all of it.
func (c *counter) count(ctx context.Context, p *state.Partition, n *int64) (whole bool, err error) {
	for next := queend.Offset(0); c.messages < maxCounted && c.bytes < maxCountedBytes; {
		if ctx.Err() != nil {
			return false, engine.ErrReadDeadline
		}
		var view *store.View
		var edit store.Edit
		c.svc.engine.Locked(func() {
			if c.svc.state.Partitions.Get(p.ID) == p {
				view, edit = c.svc.parts.Store.View(p, next, countStep), c.redactor.Editor(p)
			}
		})
		if view == nil {
			return true, nil
		}
		msgs, err := view.Read(countStepBytes)
		next = view.Next()
		view.Release()
		if err != nil || len(msgs) == 0 || edit == nil {
			return err == nil, err
		}
		before := slices.Clone(msgs)
		if _, err := edit(msgs); err != nil {
			return false, err
		}
		*n += c.compare(before, msgs)
	}
	return false, nil
}

// compare returns how many messages an edit has changed.
func (c *counter) compare(before, after []segment.Message) (changed int64) {
	for i := range before {
		c.messages++
		c.bytes += len(before[i].Payload)
		if !slices.Equal(before[i].Payload, after[i].Payload) {
			changed++
		}
	}
	return changed
}
