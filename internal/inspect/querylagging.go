package inspect

import (
	"cmp"
	"context"
	"iter"
	"strings"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// LagRow is one group on one partition.
type LagRow struct {
	Group, Queue, Partition string
	PartitionID             queend.ID
	Worker                  queend.ID // live lease, or the oldest on its jobs; zero: none
	Consumed                int64     // messages at or below the cursor, removed ones too; 0 before the first delivery
	Lag                     int64     // messages
	ForOthers               int64     // messages after the first pending one that are reserved for other groups, or marked as done
	TimeLag                 *int64    // age of the oldest pending message, microseconds; nil when caught up
	OldestUnconsumed        *int64    // the timestamp of that message
}

// lagEntry is a LagRow in less memory. The name of a queue never changes, so row needs no lock.
type lagEntry struct {
	queue         *state.Queue
	group         string
	partition     string
	partitionID   queend.ID
	worker        queend.ID
	consumed, lag int64
	forOthers     int64
	oldest        int64 // timestamp of the first pending message, if lag > 0
}

// lagOf builds the entry for progress s. The caller holds the lock.
func (svc *Queries) lagOf(lookup *store.IDLookup, g *state.Group, p *state.Partition, s *progress, now int64) (e lagEntry, ready bool) {
	e = lagEntry{queue: g.Queue, group: g.Name, partition: p.Name, partitionID: p.UUID, lag: s.pending}
	if s.Cursor.Leased(now) {
		e.worker = s.Cursor.Inflight.Lease
	}
	for span := range delivery.RunningJobs(p, g, now) {
		e.worker = span.Lease
		break
	}
	if s.Cursor != nil && s.Cursor.LastDelivery > 0 {
		e.consumed = s.consumed(p)
	}
	if s.pending == 0 {
		return e, true
	}
	e.forOthers = int64(p.End-s.Next) - s.pending
	e.oldest, ready = lookup.TimeAt(p, s.Next)
	return e, ready
}

func (e *lagEntry) row(now int64) LagRow {
	r := LagRow{
		Group: e.group, Queue: e.queue.Name, Partition: e.partition, PartitionID: e.partitionID,
		Worker: e.worker, Consumed: e.consumed, Lag: e.lag, ForOthers: e.forOthers,
	}
	if e.lag > 0 {
		r.TimeLag, r.OldestUnconsumed = new(max(now-e.oldest, 0)), new(e.oldest)
	}
	return r
}

func byAge(x, y lagEntry) int {
	if x.oldest != y.oldest {
		return cmp.Compare(x.oldest, y.oldest)
	}
	return cmp.Or(strings.Compare(x.queue.Name, y.queue.Name), strings.Compare(x.partition, y.partition),
		strings.Compare(x.group, y.group))
}

// LaggingPage lists the groups and partitions whose oldest unconsumed message is at least
// minAge microseconds old, the oldest first, and counts them all. It takes 104 bytes for each
// row up to the end of the page.
func (svc *Queries) LaggingPage(ctx context.Context, tenant queend.ID, minAge int64, page store.Page) (rows iter.Seq[LagRow], total int, err error) {
	s := lagSearch{svc: svc, minAge: minAge, oldest: top[lagEntry]{limit: store.PageEnd(page), compare: byAge}}
	for _, q := range svc.scanner.QueuesOf(ctx, tenant, func(q *state.Queue) bool { return len(q.Groups) > 0 }) {
		if err := svc.scanner.Busy(ctx, q, nil, s.visitAll, s.keep); err != nil {
			return nil, 0, err
		}
	}
	var now int64
	svc.engine.Locked(func() { now = svc.engine.Now() })
	entries := store.Within(s.oldest.sorted(), page)
	return func(yield func(LagRow) bool) {
		for i := 0; i < len(entries) && yield(entries[i].row(now)); i++ {
		}
	}, s.total, svc.engine.AwaitAll(ctx)
}

// lagSearch collects the rows of LaggingPage.
type lagSearch struct {
	svc    *Queries
	minAge int64
	total  int
	found  []lagEntry // the rows found in the current hold of the lock
	oldest top[lagEntry]
}

// visitAll examines all groups of a partition together, since they mostly need the same reads.
func (s *lagSearch) visitAll(lookup *store.IDLookup, p *state.Partition) bool {
	total, found, ready, now := s.total, len(s.found), true, s.svc.engine.Now()
	for g := range p.Queue.ActiveGroups {
		ready = s.visit(lookup, g, p, now) && ready
	}
	if !ready {
		s.total, s.found = total, s.found[:found]
	}
	return ready
}

// visit reads the disk only if the bounds in memory do not decide whether the row counts and
// whether it is on the page.
func (s *lagSearch) visit(lookup *store.IDLookup, g *state.Group, p *state.Partition, now int64) (ready bool) {
	at, ready := progressOf(lookup, g, p, now)
	if !ready || at.pending == 0 {
		return ready
	}
	earliest, latest := p.TimestampBounds(at.Next)
	if now-earliest < s.minAge {
		return true
	}
	if last, full := s.oldest.last(); full && earliest > last.oldest && now-latest >= s.minAge {
		s.total++
		return true
	}
	e, ready := s.svc.lagOf(lookup, g, p, &at, now)
	if ready && now-e.oldest >= s.minAge {
		s.total++
		s.found = append(s.found, e)
	}
	return ready
}

func (s *lagSearch) keep() error {
	for _, e := range s.found {
		s.oldest.add(e)
	}
	s.found = s.found[:0]
	return nil
}

// QueueLag is a group on one queue, by partition.
type QueueLag struct {
	Queue      string
	Conflation bool
	Where      string   // its filter for display, or ""
	Partitions []LagRow // in creation order
}

// ScanGroup passes a page of each queue's partitions to visit in batches, at least once per queue.
// visit must not keep them, and ends the scan by returning an error.
func (svc *Queries) ScanGroup(ctx context.Context, tenant queend.ID, name string, page store.Page, visit func(*QueueLag) error) error {
	for _, listed := range svc.groupsOfTenant(ctx, tenant, &name) {
		g := listed.group
		part := QueueLag{Queue: g.Queue.Name}
		svc.engine.Locked(func() { part.Conflation, part.Where = g.Conflation, g.Filter.String() })
		err := svc.scanner.Partitions(ctx, g.Queue, page, func(lookup *store.IDLookup, p *state.Partition) bool {
			now := svc.engine.Now()
			s, ready := progressOf(lookup, g, p, now)
			if !ready {
				return false
			}
			e, ready := svc.lagOf(lookup, g, p, &s, now)
			if ready {
				part.Partitions = append(part.Partitions, e.row(now))
			}
			return ready
		}, func() error { return store.EmitRows(ctx, svc.scanner, &part, &part.Partitions, visit) })
		if err != nil {
			return err
		}
	}
	return svc.engine.AwaitAll(ctx)
}
