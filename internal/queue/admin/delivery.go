package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/queue/header"
	"queend/internal/state"
	"queend/internal/store"
)

// checkDelivery refuses a switch of the option delivery that a group of the queue cannot follow (P9, P11). The queue
// may be nil.
func (svc *Service) checkDelivery(q *state.Queue, set *state.QueueSet) error {
	after := &set.Options
	if after.Parallel && strings.HasSuffix(set.Name, header.FIFOSuffix) { // a group id may be the name of a pool
		return engine.Refuse(engine.CodeBadRequest,
			`delivery cannot be "parallel": a name that ends in .fifo promises clients of SQS an order`)
	}
	if q == nil || q.Options.Parallel == after.Parallel {
		return nil
	}
	for run := range svc.state.Runs.WithPrefix(state.Key{Tenant: q.Tenant, Space: q.Name}, "") {
		if !after.Parallel && run.QueueID == q.ID { // its steps would run again, and could not be recorded
			return engine.Refuse(engine.CodeConflict, `delivery cannot be "ordered" yet: the queue has workflows or `+
				"their children; let them finish or cancel them, and retry or delete their dead letters")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(q.Groups)) {
		g := q.Groups[name]
		if after.Parallel && g.Conflation && g.Popped {
			return engine.Refuse(engine.CodeConflict, fmt.Sprintf(
				`delivery cannot be "parallel" while group %q uses conflation, which needs an order`, name))
		}
		if !after.Parallel && hasFinishedOutOfOrder(g) {
			return engine.Refuse(engine.CodeConflict, fmt.Sprintf(`delivery cannot be "ordered" yet: group %q has `+
				"unfinished jobs before finished ones; stop the producers, and let it catch up", name))
		}
	}
	return nil
}

func hasFinishedOutOfOrder(g *state.Group) bool {
	return slices.ContainsFunc(delivery.WithOpenJobs(g), func(p *state.Partition) bool {
		pos, _ := delivery.PositionOf(nil, g, p)
		return pos.Lag(g, p) < p.CountFor(g.Name, pos.Next, p.End)
	})
}

// switchedSince returns a queue if it has become parallel since it had some options. The caller holds the lock.
func (svc *Service) switchedSince(before *state.QueueSet) *state.Queue {
	if q := svc.state.Queues[before.ID]; q != nil && q.Options.Parallel && !before.Options.Parallel {
		return q
	}
	return nil
}

// convertCursors turns the leases and retries of a queue that has become parallel into those of jobs (P11). After a
// crash, pops convert what is left.
func (svc *Service) convertCursors(ctx context.Context, q *state.Queue) error {
	convert := func(_ *store.IDLookup, p *state.Partition) bool {
		if !p.HoldsJobs() {
			return true
		}
		rec := svc.engine.Begin()
		for cur := range p.Cursors.All() {
			if g := svc.state.Groups[cur.Group]; g != nil && cur.Unconverted(p) {
				state.ConvertToJobs(rec, p, g, cur)
			}
		}
		svc.engine.Commit(rec)
		return true
	}
	if err := svc.scanner.Partitions(context.WithoutCancel(ctx), q, store.Page{}, convert, nil); err != nil {
		return err
	}
	return svc.engine.AwaitAll(ctx)
}

// MigrateSpreadQueues makes the spread queues of earlier versions parallel, or ordered if they cannot be that (P11).
// Their pops convert the cursors.
func (svc *Service) MigrateSpreadQueues() {
	var migrated []*state.QueueSet
	svc.engine.Locked(func() {
		for _, id := range slices.Sorted(maps.Keys(svc.state.Queues)) { // a simulation needs a fixed order
			q := svc.state.Queues[id]
			if !q.Options.Spreads() {
				continue
			}
			if set := svc.withoutSpreading(q); set.Options != q.Options {
				rec := svc.engine.Begin()
				rec.Add(set)
				svc.engine.Commit(rec)
				migrated = append(migrated, set)
			}
		}
	})
	for _, set := range migrated {
		svc.engine.Config.Log.Warn("a spread queue was migrated; the limits of a flow key now apply to a whole pool",
			"queue", set.Name, "parallel", set.Options.Parallel)
	}
}

func (svc *Service) withoutSpreading(q *state.Queue) *state.QueueSet {
	set := q.Event()
	set.Options.Parallel = true
	if svc.checkDelivery(q, set) == nil {
		return set
	}
	// Its jobs share a partition from now on, and the ack of one must not complete another.
	set.Options.Parallel, set.Options.AckIndividually = false, true
	if svc.engine.IsUpgraded() { // an older member finds the duplicates only while it spreads
		set.Options.KeepSpread(&q.Options)
	}
	return set
}
