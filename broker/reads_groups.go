package broker

import (
	"cmp"
	"context"
	"slices"

	"queend"
)

// GroupState sums up how a group is doing on a queue (docs/rules.md, S7).
type GroupState string

// The states of a group.
const (
	GroupStable  GroupState = "Stable"
	GroupLagging GroupState = "Lagging" // the oldest unconsumed message is older than laggingAfter
	GroupDead    GroupState = "Dead"    // never consumed anything
)

const laggingAfter = 300 * Second

// GroupRow is one group on one queue (docs/rules.md, S7).
type GroupRow struct {
	Group, Queue      string
	Cursors           int // partitions it has met
	PartitionsWithLag int
	TotalLag          int64 // messages
	MaxTimeLag        int64 // age of its oldest unconsumed message, microseconds; 0 without any
	State             GroupState
	Mode              string // of the subscription
	Since             int64  // partitions met from now on are read from then, microseconds; negative: from their beginning
	Created           int64  // registration, microseconds
	Conflation        bool
	Consumers         int // parked pops of the group on this queue
}

// ScanConsumerGroups is ConsumerGroups in bounded memory, for a page. It calls visit with
// the next rows, which visit must not keep.
func (svc *queryService) ScanConsumerGroups(ctx context.Context, tenant queend.ID, page Page, visit func([]GroupRow) error) error {
	var rows []GroupRow
	for some := range slices.Chunk(within(svc.groupsOfTenant(tenant, nil), page), scanStep) {
		for _, g := range some {
			row, err := svc.groupRow(ctx, g)
			if err != nil {
				return err
			}
			rows = append(rows, row)
		}
		if err := emitRows(ctx, svc.scanner, rows, &rows, visit); err != nil {
			return err
		}
	}
	return svc.awaitAll(ctx)
}

// groupsOfTenant returns the groups that have popped, by name and queue; with a name only
// those that have it.
func (svc *queryService) groupsOfTenant(tenant queend.ID, name *string) []*group {
	var all []*group
	for _, q := range svc.scanner.queuesOf(tenant, func(q *queue) bool { return len(q.groups) > 0 && (name == nil || q.groups[*name] != nil) }) {
		svc.locked(func() {
			for _, g := range q.groups {
				if g.popped && (name == nil || g.name == *name) {
					all = append(all, g)
				}
			}
		})
	}
	slices.SortFunc(all, func(x, y *group) int {
		return cmp.Or(cmp.Compare(x.name, y.name), cmp.Compare(x.queue.name, y.queue.name))
	})
	return all
}

// groupRow adds a group up over the partitions of its queue.
func (svc *queryService) groupRow(ctx context.Context, g *group) (GroupRow, error) {
	row := GroupRow{Group: g.name, Queue: g.queue.name, State: GroupDead}
	oldest := oldestSearch{g: g}
	err := svc.scanner.scanPartitions(ctx, g.queue, Page{}, func(lookup *idLookup, p *partition) bool {
		s, ready := svc.progressOf(lookup, g, p, svc.now())
		if !ready {
			return false
		}
		if g.hasPosition(p) {
			row.Cursors++
		}
		row.TotalLag += s.pending
		if s.pending > 0 {
			row.PartitionsWithLag++
			oldest.add(p, s.next(p))
		}
		if s.cursor != nil && s.cursor.lastDelivery > 0 {
			row.State = GroupStable
		}
		return true
	}, func() error { return oldest.keep(svc) })
	if err != nil {
		return row, err
	}
	at, found, err := oldest.run(svc)
	svc.locked(func() {
		row.Mode, row.Since, row.Created, row.Conflation = g.mode, g.start, g.created, g.conflation
		row.Consumers = countParked(g)
		if found {
			row.MaxTimeLag = max(svc.now()-at, 0)
		}
	})
	if row.MaxTimeLag > laggingAfter {
		row.State = GroupLagging
	}
	return row, err
}

// oldestSearch finds the stamp of the oldest unconsumed message of a group
// over many partitions, reading the disk only where the answer can lie: the
// run of a message and the run before it bound its stamp from both sides.
type oldestSearch struct {
	g     *group
	best  int64 // lowest stamp that is known to be reached
	found bool
	rest  []bounded // partitions whose exact stamp is on disk
	fresh []bounded // those of the current hold of the lock
}

// bounded is a partition whose stamp is not below least.
type bounded struct {
	p     *partition
	least int64
}

// reach notes that there is an unconsumed message stamped at or before at.
func (o *oldestSearch) reach(at int64) {
	if !o.found || at < o.best {
		o.best, o.found = at, true
	}
}

// add notes the first unconsumed message of a partition. The caller holds the
// lock.
func (o *oldestSearch) add(p *partition, off queend.Offset) {
	if off >= p.flushed || off == p.end-1 {
		o.reach(latestTimestamp(p, off))
		return
	}
	o.reach(latestTimestamp(p, off))
	o.fresh = append(o.fresh, bounded{p, runStartBound(p, off)})
}

// keep adds the partitions of the last hold that may have the oldest message to the rest.
// Once those are many it reads them, and their exact stamps rule most later ones out.
func (o *oldestSearch) keep(svc *queryService) (err error) {
	o.rest = append(o.rest, slices.DeleteFunc(o.fresh, func(x bounded) bool { return x.least >= o.best })...)
	if o.fresh = o.fresh[:0]; len(o.rest) > 4*scanStep {
		_, _, err = o.run(svc)
		o.rest = nil
	}
	return err
}

// searchStep is how many partitions are looked up on disk at a time.
const searchStep = 64

// run returns the oldest stamp, microseconds; found is false without any
// unconsumed message. Partitions are read in the order of their bounds until
// none that is left can be older.
func (o *oldestSearch) run(svc *queryService) (at int64, found bool, err error) {
	slices.SortFunc(o.rest, func(x, y bounded) int { return cmp.Compare(x.least, y.least) })
	for len(o.rest) > 0 && o.rest[0].least < o.best {
		n := min(len(o.rest), searchStep)
		some := make([]*partition, n)
		for i := range some {
			some[i] = o.rest[i].p
		}
		o.rest = o.rest[n:]
		err = svc.store.planWithLookup(func(lookup *idLookup) bool {
			some = slices.DeleteFunc(some, func(p *partition) bool { return p.ordinal < 0 || o.look(svc, lookup, p) })
			return len(some) == 0
		})
		if err != nil {
			return 0, false, err
		}
	}
	return o.best, o.found, nil
}

func (o *oldestSearch) look(svc *queryService, lookup *idLookup, p *partition) (ready bool) {
	s, ready := svc.progressOf(lookup, o.g, p, svc.now())
	if !ready || s.pending == 0 {
		return ready
	}
	at, ready := svc.store.timestampOf(lookup, p, s.next(p))
	if ready {
		o.reach(at)
	}
	return ready
}
