package inspect

import (
	"cmp"
	"context"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// QueueRow is a queue in a listing (docs/rules/rules.md, S5).
type QueueRow struct {
	ID              queend.ID
	Name            string
	Namespace, Task string
	Created         int64 // microseconds
	Priority        int64
	Partitions      int
	RetainedBytes   int64
	OffloadedBytes  int64 // the part of RetainedBytes that is in objects
	Segments        int   // runs in segment files and objects
	Counts          MessageCounts
	// Partitions that some group could claim now, and those that some group has a lease on.
	PartitionsReady, PartitionsLeased int
}

// QueueQuery selects queues of a tenant.
type QueueQuery struct {
	Tenant          queend.ID
	Queue           *string // nil: every queue
	Namespace, Task string  // "": any
	Page            store.Page
}

// ListQueues lists queues by name. Only those on the page are added up.
func (svc *Queries) ListQueues(ctx context.Context, c QueueQuery) ([]QueueRow, error) {
	rows := []QueueRow{}
	for _, q := range store.Within(svc.scanner.QueuesOf(ctx, c.Tenant, store.MatchQueues(c.Queue, c.Namespace, c.Task)), c.Page) {
		row, err := svc.queueRow(ctx, q, nil, nil)
		if err != nil {
			return nil, err
		}
		if svc.scanner.QueueExists(q) {
			rows = append(rows, row)
		}
	}
	return rows, svc.engine.AwaitAll(ctx)
}

// describeQueue returns a row without counts. The caller holds the lock.
func describeQueue(q *state.Queue) QueueRow {
	return QueueRow{ID: q.UUID, Name: q.Name, Created: q.Created, Namespace: q.Namespace, Task: q.Task, Priority: q.Options.Priority}
}

// queueRow sums up a queue. each, which gets at least the busy partitions, and afterHold may be nil. They follow the
// rules for the callbacks of Scanner.Partitions.
func (svc *Queries) queueRow(
	ctx context.Context, q *state.Queue, each func(*state.Partition, *partitionSummary), afterHold func() error,
) (QueueRow, error) {
	var row QueueRow
	var v partitionSummary // declared outside the callback, so that it is allocated once
	addSums := func() bool {
		row = describeQueue(q)
		f := &q.Finished
		row.Partitions, row.Segments = f.Partitions, f.Runs
		row.RetainedBytes, row.OffloadedBytes = f.Bytes, f.ColdBytes
		row.Counts = MessageCounts{Total: f.Messages, Completed: f.Messages, DeadLetter: f.DeadLetters}
		return true
	}
	err := svc.scanner.Busy(ctx, q, addSums, func(lookup *store.IDLookup, p *state.Partition) (ready bool) {
		v, ready = svc.summarize(lookup, p, svc.engine.Now())
		if !ready {
			return false
		}
		row.add(p, &v)
		if each != nil {
			each(p, &v)
		}
		return true
	}, afterHold)
	return row, err
}

func (row *QueueRow) add(p *state.Partition, v *partitionSummary) {
	bytes, runs := p.RetainedBytes()
	row.Partitions++
	row.RetainedBytes += bytes
	row.OffloadedBytes += p.ColdBytes()
	row.Segments += runs
	row.Counts.Add(v.MessageCounts)
	if v.claimable {
		row.PartitionsReady++
	}
	if v.Processing > 0 {
		row.PartitionsLeased++
	}
}

// PartitionRow is a partition in a QueueDetail.
type PartitionRow struct {
	ID      queend.ID
	Name    string
	Created int64 // microseconds
	Counts  MessageCounts
	// Timestamps of the first and last retained message, microseconds; nil if there is none.
	Oldest, Newest *int64
	LastActivity   *int64 // newest message ever or last use by a group, microseconds
	Consumed       int64  // messages ever pushed that are at or below the lowest cursor
}

// QueueDetail is one queue with its options and partitions.
type QueueDetail struct {
	QueueRow
	Options    []state.OptionValue
	Values     state.Options
	Partitions []PartitionRow // in creation order

	Annotations map[string]string // must not be changed
}

// ScanQueue returns the totals of a whole queue. It calls visit at least once, with the queue's
// description and the next partitions of page (none if nil), which visit must not keep.
func (svc *Queries) ScanQueue(ctx context.Context, tenant queend.ID, name string, page *store.Page, visit func(*QueueDetail) error) (*QueueDetail, error) {
	q, err := svc.scanner.QueueNamed(tenant, name)
	if err != nil {
		return nil, err
	}
	d := &QueueDetail{}
	svc.engine.Locked(func() {
		d.QueueRow, d.Values, d.Options, d.Annotations = describeQueue(q), q.Options, q.Event().Values(nil), q.Annotations
	})
	emit := func() error { return store.EmitRows(ctx, svc.scanner, d, &d.Partitions, visit) }
	totals := d.QueueRow
	if page == nil {
		err = emit()
	} else {
		err = svc.scanner.Partitions(ctx, q, *page, svc.listInto(d, &totals), emit)
	}
	listedAll := page != nil && page.Offset <= 0 && totals.Partitions < store.PageEnd(*page)
	if err == nil && !listedAll {
		totals, err = svc.queueRow(ctx, q, nil, nil)
		err = cmp.Or(err, svc.engine.AwaitAll(ctx))
	}
	d.QueueRow = totals
	return d, err
}

// listInto returns a visitor that adds each partition to the rows of d, and to totals.
func (svc *Queries) listInto(d *QueueDetail, totals *QueueRow) store.Visitor {
	return func(lookup *store.IDLookup, p *state.Partition) bool {
		v, ready := svc.summarize(lookup, p, svc.engine.Now())
		if !ready {
			return false
		}
		row, ready := svc.partitionRow(lookup, p, &v)
		if ready {
			d.Partitions = append(d.Partitions, row)
			totals.add(p, &v)
		}
		return ready
	}
}

func (svc *Queries) partitionRow(lookup *store.IDLookup, p *state.Partition, v *partitionSummary) (row PartitionRow, ready bool) {
	row = PartitionRow{ID: p.UUID, Name: p.Name, Created: p.Created, Counts: v.MessageCounts}
	row.Consumed = v.slowest.consumed(p)
	if at := max(p.LastPush, p.LastUse); at > 0 {
		row.LastActivity = &at
	}
	if p.Empty() {
		return row, true
	}
	oldest, ready := lookup.TimeAt(p, p.Start)
	row.Oldest, row.Newest = &oldest, new(p.LastPush)
	return row, ready
}
