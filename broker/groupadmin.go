package broker

import (
	"context"

	"queend"
)

// DeleteGroup drops the cursors of a group on one queue, or on all of the
// tenant's with name nil, and returns how many there were (R45). Its leases
// end with them. With deleteMetadata the registrations go too, and with name
// nil the discovery labels; otherwise the next pop begins by the kept
// registration.
func (svc *adminService) DeleteGroup(ctx context.Context, tenant queend.ID, group string, name *string, deleteMetadata bool) (deletedPartitions int, err error) {
	if group == "" {
		group = QueueMode
	}
	if deletedPartitions, err = svc.countCursors(ctx, tenant, group, name); err != nil {
		return 0, err
	}
	var lsn queend.LSN
	svc.locked(func() {
		rec := svc.begin()
		for _, g := range svc.groupsNamed(tenant, group, name) {
			svc.planDeleteGroup(rec, g, deleteMetadata)
		}
		if deleteMetadata && name == nil {
			for key := range svc.state.labels {
				if key.tenant == tenant && key.group == group {
					rec.add(&labelSet{labelKey: key, gone: true})
				}
			}
		}
		lsn = svc.commit(rec)
	})
	return deletedPartitions, svc.await(ctx, lsn)
}

// planDeleteGroup drops a group's number, and with it every row that names
// it. A registration that is kept goes on under a new number, and holds
// nothing back until somebody pops.
func (svc *adminService) planDeleteGroup(rec *record, g *group, deleteMetadata bool) {
	rec.add(&groupGone{id: g.id})
	if deleteMetadata {
		return
	}
	rec.add(g.event(func(ev *groupSet) {
		ev.id = svc.state.reserveGroup(rec)
		ev.popped = false
	}))
}

// groupsNamed returns a group's registrations, on one queue or on all.
func (svc *adminService) groupsNamed(tenant queend.ID, group string, name *string) (found []*group) {
	if name != nil {
		if q := svc.state.queue(tenant, *name); q != nil && q.groups[group] != nil {
			found = append(found, q.groups[group])
		}
		return found
	}
	for _, q := range svc.state.queues {
		if g := q.groups[group]; g != nil && q.tenant == tenant {
			found = append(found, g)
		}
	}
	return found
}

// countCursors counts the partitions on which a group stands somewhere.
func (svc *adminService) countCursors(ctx context.Context, tenant queend.ID, groupName string, queueName *string) (n int, err error) {
	var groups []*group
	svc.locked(func() { groups = svc.groupsNamed(tenant, groupName, queueName) })
	for _, g := range groups {
		err := svc.scanner.scanPartitions(ctx, g.queue, Page{}, func(_ *idLookup, p *partition) bool {
			if g.hasPosition(p) {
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
func (svc *adminService) SetSubscription(ctx context.Context, tenant queend.ID, group string, at int64) (rows int, err error) {
	if group == "" {
		group = QueueMode
	}
	var lsn queend.LSN
	svc.locked(func() {
		rec := svc.begin()
		for _, g := range svc.groupsNamed(tenant, group, nil) {
			rows++
			rec.add(g.event(func(ev *groupSet) {
				ev.start = at
				if !ev.popped {
					ev.seed = at // it has no cursor that this could move
				}
			}))
		}
		for _, l := range svc.state.labels {
			if l.tenant == tenant && l.group == group {
				rows++
				rec.add(&labelSet{labelKey: l.labelKey, mode: l.mode, conflation: l.conflation, seed: at})
			}
		}
		lsn = svc.commit(rec)
	})
	return rows, svc.await(ctx, lsn)
}
