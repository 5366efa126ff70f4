package inspect

import (
	"cmp"
	"context"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// DepthRow is the depth of one partition.
type DepthRow struct {
	Partition  string
	Pending    int64
	Processing int64 // pending and leased
	Ready      int64 // Pending - Processing - Delayed
	Delayed    int64 // pending but withheld by a retry delay, delayedProcessing or windowBuffer
}

// Depth is a group's backlog on a queue (docs/rules/rules.md, S5).
type Depth struct {
	DepthRow          // sums; Partition is empty
	Queue             string
	Group             *string // as requested
	PartitionsPending int
	PartitionsReady   int
	Conflation        bool
	EffectivePending  int64 // deliveries due: one per ordered partition under conflation
	EffectiveReady    int64
	Partitions        []DepthRow // in creation order
}

// ScanDepth passes a page of partitions to visit in batches, which visit must not keep, and
// returns the sums of the page. If visit is nil it returns those of the queue, without visiting finished partitions.
func (svc *Queries) ScanDepth(ctx context.Context, tenant queend.ID, name string, group *string, page store.Page, visit func(*Depth) error) (*Depth, error) {
	q, err := svc.scanner.QueueNamed(tenant, name)
	if err != nil {
		return nil, err
	}
	d := &Depth{Queue: name, Group: group}
	var began int64
	svc.engine.Locked(func() { began = svc.engine.Now() })
	count := func(lookup *store.IDLookup, p *state.Partition) bool {
		row, conflated, ready := svc.depthOf(lookup, p, group, began)
		if !ready {
			return false
		}
		d.Conflation = conflated
		d.add(row, conflated && !p.HoldsJobs())
		if visit != nil {
			d.Partitions = append(d.Partitions, row)
		}
		return true
	}
	if visit == nil {
		err = cmp.Or(svc.scanner.Busy(ctx, q, func() bool { return d.addFinished(q) }, count, nil),
			svc.engine.AwaitAll(ctx))
	} else {
		emit := func() error { return store.EmitRows(ctx, svc.scanner, d, &d.Partitions, visit) }
		err = svc.scanner.Partitions(ctx, q, page, count, emit)
	}
	if err != nil {
		return nil, err
	}
	return d, nil
}

func (d *Depth) add(row DepthRow, conflated bool) {
	pending, ready := row.Pending, row.Ready
	if conflated {
		pending, ready = min(pending, 1), min(ready, 1)
	}
	d.EffectivePending += pending
	d.EffectiveReady += ready
	d.Pending += row.Pending
	d.Processing += row.Processing
	d.Ready += row.Ready
	d.Delayed += row.Delayed
	if row.Pending > 0 {
		d.PartitionsPending++
	}
	if row.Ready > 0 {
		d.PartitionsReady++
	}
}

// addFinished reports whether the finished partitions of a queue have no depth for the group.
func (d *Depth) addFinished(q *state.Queue) bool {
	if d.Group == nil {
		return true
	}
	g := q.Groups[*d.Group]
	d.Conflation = g != nil && g.Conflation && q.ByName.Len() > 0
	return q.SumsCover(g)
}

func (svc *Queries) depthOf(lookup *store.IDLookup, p *state.Partition, group *string, began int64) (row DepthRow, conflated, ready bool) {
	now := svc.engine.Now()
	s, ready := unread(p), true
	switch {
	case group == nil:
		var v partitionSummary
		v, ready = svc.summarize(lookup, p, now)
		s, row.Pending, row.Processing = v.slowest, v.Pending, v.Processing
	case p.Queue.Groups[*group] != nil:
		g := p.Queue.Groups[*group]
		s, ready = progressOf(lookup, g, p, now)
		conflated, row.Pending, row.Processing = g.Conflation, s.pending, s.Leased(g, p, now)
	default:
		row.Pending = s.pending
	}
	if !ready {
		return row, false, false
	}
	row.Partition = p.Name
	if s.group != nil && s.Cursor.Parallel(p) {
		early, ready := svc.delivery.EarlyJobs(lookup, s.Position, s.group, p, began)
		row.setDelayed(early + s.CountJobs(s.group, p, now).Delayed)
		return row, conflated, ready
	}
	held, ready := svc.heldBackFrom(lookup, p, &s, now, began)
	if group != nil && s.group != nil {
		row.setDelayed(s.Count(s.group, p, held, p.End))
	} else {
		row.setDelayed(int64(max(p.End-held, 0)))
	}
	return row, conflated, ready
}

func (row *DepthRow) setDelayed(n int64) {
	row.Delayed = min(n, row.Pending-row.Processing)
	row.Ready = row.Pending - row.Processing - row.Delayed
}

// heldBackFrom returns the first pending message that is not deliverable yet (R50, R51, A2), or the
// end. It searches as of began, because a repeated lookup must use the same time.
func (svc *Queries) heldBackFrom(lookup *store.IDLookup, p *state.Partition, s *progress, now, began int64) (off queend.Offset, ready bool) {
	if s.pending == 0 {
		return p.End, true
	}
	o := &p.Queue.Options
	if !s.Cursor.Leased(now) {
		first, known := int64(0), o.DelayedProcessing > 0 || o.WindowBuffer > 0
		if known {
			if first, ready = lookup.TimeAt(p, s.Next); !ready {
				return 0, false
			}
		}
		if svc.delivery.VisibleAt(p, s.Position, first, known) > now {
			return s.Next, true
		}
	}
	visible := began - o.DelayedProcessing*state.Second
	if o.DelayedProcessing == 0 || p.LastPush <= visible {
		return p.End, true
	}
	return lookup.FirstAt(p, visible+1)
}
