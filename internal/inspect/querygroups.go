package inspect

import (
	"cmp"
	"context"
	"slices"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/queue/where"
	"queend/internal/state"
	"queend/internal/store"
)

// GroupState summarizes a group's progress on a queue (docs/rules/rules.md, S7).
type GroupState string

// The states of a group.
const (
	GroupStable  GroupState = "Stable"
	GroupLagging GroupState = "Lagging" // the oldest unconsumed message is older than laggingAfter
	GroupDead    GroupState = "Dead"    // never consumed anything
)

const laggingAfter = 300 * state.Second

// GroupRow is one group on one queue (docs/rules/rules.md, S7).
type GroupRow struct {
	Group, Queue      string
	Cursors           int // partitions on which it has a position
	PartitionsWithLag int
	TotalLag          int64 // messages
	MaxTimeLag        int64 // age of the oldest pending message in microseconds, or 0
	State             GroupState
	Mode              string // of the subscription
	Since             int64  // start time in new partitions, in microseconds; negative: their beginning
	Created           int64  // registration, microseconds
	Conflation        bool
	Consumers         int // waiting pops

	Where, Conditions string // its filter for display and in the canonical form, or ""
}

// ScanConsumerGroups passes a page of groups to visit in batches, which visit must not keep.
func (svc *Queries) ScanConsumerGroups(ctx context.Context, tenant queend.ID, page store.Page, visit func([]GroupRow) error) error {
	var rows []GroupRow
	for some := range slices.Chunk(store.Within(svc.groupsOfTenant(ctx, tenant, nil), page), store.ScanStep) {
		for _, listed := range some {
			row, err := svc.groupRow(ctx, listed)
			if err != nil {
				return err
			}
			rows = append(rows, row)
		}
		if err := store.EmitRows(ctx, svc.scanner, rows, &rows, visit); err != nil {
			return err
		}
	}
	return svc.engine.AwaitAll(ctx)
}

// listedGroup has the name that a group had when it was listed, which needs no lock.
type listedGroup struct {
	group *state.Group
	name  string
}

// groupsOfTenant returns the groups that have popped, sorted by name and queue. A nil name matches
// all.
func (svc *Queries) groupsOfTenant(ctx context.Context, tenant queend.ID, name *string) []listedGroup {
	var all []listedGroup
	for _, q := range svc.scanner.QueuesOf(ctx, tenant, func(q *state.Queue) bool { return len(q.Groups) > 0 && (name == nil || q.Groups[*name] != nil) }) {
		svc.engine.Locked(func() {
			for g := range q.ActiveGroups {
				if name == nil || g.Name == *name {
					all = append(all, listedGroup{g, g.Name})
				}
			}
		})
	}
	slices.SortFunc(all, func(x, y listedGroup) int {
		return cmp.Or(cmp.Compare(x.name, y.name), cmp.Compare(x.group.Queue.Name, y.group.Queue.Name))
	})
	return all
}

func (svc *Queries) groupRow(ctx context.Context, listed listedGroup) (GroupRow, error) {
	g := listed.group
	row := GroupRow{Group: listed.name, Queue: g.Queue.Name, State: GroupDead}
	oldest := oldestSearch{group: g}
	waitsSince := int64(state.Never) // a lower bound, which leaves out the jobs that are running or delayed
	addSums := func() bool {
		row.Cursors = g.Finished.Positions
		if g.Finished.Delivered > 0 {
			row.State = GroupStable
		}
		return true
	}
	err := svc.scanner.Busy(ctx, g.Queue, addSums, func(lookup *store.IDLookup, p *state.Partition) bool {
		s, ready := progressOf(lookup, g, p, svc.engine.Now())
		if !ready {
			return false
		}
		since, ready := s.WaitsSince(lookup, s.group, p, svc.engine.Now())
		if !ready {
			return false
		}
		waitsSince = min(waitsSince, since)
		if g.HasPosition(p) {
			row.Cursors++
		}
		row.TotalLag += s.pending
		if s.pending > 0 {
			row.PartitionsWithLag++
			oldest.add(p, s.Next)
		}
		if s.Cursor != nil && s.Cursor.LastDelivery > 0 {
			row.State = GroupStable
		}
		return true
	}, func() error { return oldest.keep(svc) })
	if err != nil {
		return row, err
	}
	at, found, err := oldest.run(svc)
	var filter *where.Filter
	svc.engine.Locked(func() {
		row.Mode, row.Since, row.Created, row.Conflation = g.Mode, g.Start, g.Created, g.Conflation
		row.Consumers = delivery.CountParked(g)
		filter = g.Filter
		if svc.state.ConsumedEarlier(g) {
			row.State = GroupStable
		}
		if found {
			row.MaxTimeLag = max(svc.engine.Now()-at, 0)
		}
		if row.MaxTimeLag > laggingAfter && waitsSince < svc.engine.Now()-laggingAfter {
			row.State = GroupLagging
		}
	})
	if filter != nil {
		row.Where, row.Conditions = filter.String(), filter.Canonical()
	}
	return row, err
}

// oldestSearch finds the timestamp of a group's oldest pending message. The last timestamps of a
// message's run and of the previous run bound its own, so most partitions need no read.
type oldestSearch struct {
	group      *state.Group
	best       int64 // the lowest upper bound so far
	found      bool
	candidates []candidate // partitions whose timestamp must be read from disk
	latest     []candidate // candidates from the current hold of the lock
}

// candidate is a partition with a lower bound on its oldest pending message.
type candidate struct {
	partition queend.PartitionID
	earliest  int64
}

func (o *oldestSearch) lowerBest(at int64) {
	if !o.found || at < o.best {
		o.best, o.found = at, true
	}
}

// add notes a partition's first pending message. The caller holds the lock.
func (o *oldestSearch) add(p *state.Partition, off queend.Offset) {
	earliest, latest := p.TimestampBounds(off)
	o.lowerBest(latest)
	if earliest < latest {
		o.latest = append(o.latest, candidate{p.ID, earliest})
	}
}

// keep retains the latest candidates that may still be the oldest. When there are many it reads
// them, because an exact timestamp rules out most later ones.
func (o *oldestSearch) keep(svc *Queries) (err error) {
	o.candidates = append(o.candidates, slices.DeleteFunc(o.latest, func(x candidate) bool { return x.earliest >= o.best })...)
	o.latest = o.latest[:0]
	if len(o.candidates) > 4*store.ScanStep {
		_, _, err = o.run(svc)
		o.candidates = nil
	}
	return err
}

// searchStep is how many candidates are read at a time.
const searchStep = 64

// run reads candidates in the order of their bounds until no remaining one can be older. found is
// false if nothing is pending.
func (o *oldestSearch) run(svc *Queries) (at int64, found bool, err error) {
	slices.SortFunc(o.candidates, func(x, y candidate) int { return cmp.Compare(x.earliest, y.earliest) })
	for len(o.candidates) > 0 && o.candidates[0].earliest < o.best {
		n := min(len(o.candidates), searchStep)
		some := make([]queend.PartitionID, n)
		for i := range some {
			some[i] = o.candidates[i].partition
		}
		o.candidates = o.candidates[n:]
		err = svc.store.NewTolerantLookup().Plan(func(lookup *store.IDLookup) bool {
			some = slices.DeleteFunc(some, func(id queend.PartitionID) bool {
				p := svc.state.Partitions.Peek(id)
				return p == nil || o.readExact(svc, lookup, p)
			})
			return len(some) == 0
		})
		if err != nil {
			return 0, false, err
		}
	}
	return o.best, o.found, nil
}

func (o *oldestSearch) readExact(svc *Queries, lookup *store.IDLookup, p *state.Partition) (ready bool) {
	s, ready := progressOf(lookup, o.group, p, svc.engine.Now())
	if !ready || s.pending == 0 {
		return ready
	}
	at, ready := lookup.TimeAt(p, s.Next)
	if ready {
		o.lowerBest(at)
	}
	return ready
}
