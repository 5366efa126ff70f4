package admin

import (
	"cmp"
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/state"
	"queend/internal/store"
)

// DeleteGroup drops a group's cursors and leases on one queue, or on all if name is nil, and
// returns the number of cursors (R45). deleteMetadata also drops its registrations and flow policies
// and, if name is nil, its labels. Otherwise the next pop starts where the registration says.
func (svc *Service) DeleteGroup(ctx context.Context, tenant queend.ID, group string, name *string, deleteMetadata bool) (deletedPartitions int, existed bool, err error) {
	group = state.OrQueueMode(group)
	if deletedPartitions, err = svc.countCursors(ctx, tenant, group, name); err != nil {
		return 0, false, err
	}
	var lsn queend.LSN
	svc.engine.Locked(func() {
		rec := svc.engine.Begin()
		for _, g := range svc.groupsNamed(ctx, tenant, group, name) {
			existed = true
			err = svc.engine.Memory.CheckGroupGone(g)
			if err != nil {
				return
			}
			svc.planDeleteGroup(rec, g, deleteMetadata)
		}
		if deleteMetadata && svc.planDeleteFlows(ctx, rec, tenant, group, name) {
			existed = true
		}
		if deleteMetadata && name == nil {
			for key := range svc.state.Labels {
				if key.Tenant == tenant && key.Group == group && engine.OwnsLabel(engine.ScopeOf(ctx), key) {
					existed = true
					rec.Add(&state.LabelSet{LabelKey: key, Gone: true})
				}
			}
		}
		lsn = svc.engine.Commit(rec)
	})
	return deletedPartitions, existed, cmp.Or(err, svc.engine.Await(ctx, lsn))
}

// planDeleteGroup retires a group's number, which invalidates all its cursors. A kept registration
// gets a new number, and does not hold back retention until the next pop.
func (svc *Service) planDeleteGroup(rec *state.Record, g *state.Group, deleteMetadata bool) {
	svc.state.ForgetConsumed(rec, g)
	rec.Add(&state.GroupGone{ID: g.ID})
	if deleteMetadata {
		return
	}
	id := svc.state.ReserveGroup(rec)
	rec.Add(g.Event(func(ev *state.GroupSet) { ev.ID, ev.Popped = id, false }))
	if g.Paused(rec.Timestamp) {
		rec.Add(&state.GroupPaused{ID: id, Until: g.PausedUntil})
	}
	if g.Filter != nil {
		rec.Add(&state.GroupFiltered{ID: id, Filter: g.Filter})
	}
}

// groupsNamed returns a group's registrations, on one queue or on all in the scope of ctx.
func (svc *Service) groupsNamed(ctx context.Context, tenant queend.ID, group string, name *string) (found []*state.Group) {
	if name != nil {
		if q := svc.state.Queue(tenant, *name); q != nil && q.Groups[group] != nil {
			found = append(found, q.Groups[group])
		}
		return found
	}
	for _, q := range svc.state.Queues {
		if g := q.Groups[group]; g != nil && q.Tenant == tenant && engine.ScopeOf(ctx).Allows(q.Name) {
			found = append(found, g)
		}
	}
	return found
}

// countCursors counts the partitions on which a group has a position.
func (svc *Service) countCursors(ctx context.Context, tenant queend.ID, groupName string, queueName *string) (n int, err error) {
	var groups []*state.Group
	svc.engine.Locked(func() { groups = svc.groupsNamed(ctx, tenant, groupName, queueName) })
	for _, g := range groups {
		addSums := func() bool {
			n += g.Finished.Positions
			return true
		}
		err := svc.scanner.Busy(ctx, g.Queue, addSums, func(_ *store.IDLookup, p *state.Partition) bool {
			if g.HasPosition(p) {
				n++
			}
			return true
		}, nil)
		if err != nil {
			return 0, err
		}
	}
	return n, nil
}

// SetSubscription sets the start time of a group's registrations and labels to a wall time. It
// moves no cursor, so it affects only partitions that are new to the group. It returns the number
// changed, 0 for an unknown group (docs/rules/rules.md, S7).
func (svc *Service) SetSubscription(ctx context.Context, tenant queend.ID, group string, at int64) (rows int, err error) {
	group = state.OrQueueMode(group)
	var lsn queend.LSN
	svc.engine.Locked(func() {
		rec, at := svc.engine.Begin(), svc.state.Clock.Steady(at)
		for _, g := range svc.groupsNamed(ctx, tenant, group, nil) {
			rows++
			changed := g.Event(func(ev *state.GroupSet) {
				ev.Start = at
				if !ev.Popped {
					ev.Seed = at // the group has not popped, so no implied cursor moves
				}
			})
			err = svc.engine.Memory.AddGroupSet(rec, changed)
			if err != nil {
				return
			}
			outcome.For(svc.engine, rec, g).MarkChange()
		}
		for _, l := range svc.state.Labels {
			if l.Tenant == tenant && l.Group == group && engine.OwnsLabel(engine.ScopeOf(ctx), l.LabelKey) {
				rows++
				rec.Add(&state.LabelSet{LabelKey: l.LabelKey, Mode: l.Mode, Conflation: l.Conflation, Seed: at})
			}
		}
		lsn = svc.engine.Commit(rec)
	})
	return rows, cmp.Or(err, svc.engine.Await(ctx, lsn))
}
