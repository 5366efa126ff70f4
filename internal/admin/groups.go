package admin

import (
	"context"

	"queend"
	"queend/internal/scan"
	"queend/internal/state"
	"queend/internal/store"
)

// DeleteGroup drops the cursors of a group on one queue, or on all of the
// tenant's with name nil, and returns how many there were (R45). Its leases
// end with them. With deleteMetadata the registrations go too, and with name
// nil the discovery labels; otherwise the next pop begins by the kept
// registration.
func (svc *Service) DeleteGroup(ctx context.Context, tenant queend.ID, group string, name *string, deleteMetadata bool) (deletedPartitions int, err error) {
	if group == "" {
		group = state.QueueMode
	}
	if deletedPartitions, err = svc.countCursors(ctx, tenant, group, name); err != nil {
		return 0, err
	}
	var lsn queend.LSN
	svc.Locked(func() {
		rec := svc.Begin()
		for _, g := range svc.groupsNamed(tenant, group, name) {
			svc.planDeleteGroup(rec, g, deleteMetadata)
		}
		if deleteMetadata && name == nil {
			for key := range svc.State.Labels {
				if key.Tenant == tenant && key.Group == group {
					rec.Add(&state.LabelSet{LabelKey: key, Gone: true})
				}
			}
		}
		lsn = svc.Commit(rec)
	})
	return deletedPartitions, svc.Await(ctx, lsn)
}

// planDeleteGroup drops a group's number, and with it every row that names
// it. A registration that is kept goes on under a new number, and holds
// nothing back until somebody pops.
func (svc *Service) planDeleteGroup(rec *state.Record, g *state.Group, deleteMetadata bool) {
	rec.Add(&state.GroupGone{ID: g.ID})
	if deleteMetadata {
		return
	}
	rec.Add(g.Event(func(ev *state.GroupSet) {
		ev.ID = svc.State.ReserveGroup(rec)
		ev.Popped = false
	}))
}

// groupsNamed returns a group's registrations, on one queue or on all.
func (svc *Service) groupsNamed(tenant queend.ID, group string, name *string) (found []*state.Group) {
	if name != nil {
		if q := svc.State.Queue(tenant, *name); q != nil && q.Groups[group] != nil {
			found = append(found, q.Groups[group])
		}
		return found
	}
	for _, q := range svc.State.Queues {
		if g := q.Groups[group]; g != nil && q.Tenant == tenant {
			found = append(found, g)
		}
	}
	return found
}

// countCursors counts the partitions on which a group stands somewhere.
func (svc *Service) countCursors(ctx context.Context, tenant queend.ID, groupName string, queueName *string) (n int, err error) {
	var groups []*state.Group
	svc.Locked(func() { groups = svc.groupsNamed(tenant, groupName, queueName) })
	for _, g := range groups {
		err := svc.scanner.Partitions(ctx, g.Queue, scan.Page{}, func(_ *store.IDLookup, p *state.Partition) bool {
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

// SetSubscription changes the stored start of a group on every queue it is
// registered on, and of its discovery labels, to at, in microseconds. It
// moves no cursor: partitions the group has not met yet begin there. It
// returns how many registrations it changed; 0 means that the group never
// registered (docs/rules.md, S7).
func (svc *Service) SetSubscription(ctx context.Context, tenant queend.ID, group string, at int64) (rows int, err error) {
	if group == "" {
		group = state.QueueMode
	}
	var lsn queend.LSN
	svc.Locked(func() {
		rec := svc.Begin()
		for _, g := range svc.groupsNamed(tenant, group, nil) {
			rows++
			rec.Add(g.Event(func(ev *state.GroupSet) {
				ev.Start = at
				if !ev.Popped {
					ev.Seed = at // it has no cursor that this could move
				}
			}))
		}
		for _, l := range svc.State.Labels {
			if l.Tenant == tenant && l.Group == group {
				rows++
				rec.Add(&state.LabelSet{LabelKey: l.LabelKey, Mode: l.Mode, Conflation: l.Conflation, Seed: at})
			}
		}
		lsn = svc.Commit(rec)
	})
	return rows, svc.Await(ctx, lsn)
}
