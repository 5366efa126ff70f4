package delivery

import (
	"iter"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// Backlog is what the active groups of a partition have yet to complete, with each message counted once (P7).
type Backlog struct {
	First     queend.Offset // as for Slowest
	Untouched queend.Offset // some group needs every message from here on; without open jobs it equals First
	Open      int64         // the jobs between the two that some group needs
	OpenBytes int64         // the sum of their sizes
}

// BacklogOf returns the backlog of a partition. The lookup is as for PositionOf. Many open jobs of several groups take
// more than one call to count for the first time. Until they are counted, the sums may be too low.
func (d *Dispatcher) BacklogOf(lookup *store.IDLookup, p *state.Partition) (b Backlog, counted bool) {
	b = Backlog{First: p.End, Untouched: p.End}
	var groups, largestLag int64
	var last *state.Jobs
	for g := range p.Queue.ActiveGroups {
		pos, _ := PositionOf(lookup, g, p)
		if t := pos.Cursor.Jobs(); t != nil {
			last, largestLag = t, max(largestLag, pos.Lag(g, p))
		}
		b.First, b.Untouched = min(b.First, pos.Next), min(b.Untouched, pos.NextUntouched(g, p))
		groups++
	}
	switch {
	case groups == 0:
		return Backlog{First: p.Start, Untouched: p.Start}, true
	case b.First == b.Untouched:
		return b, true
	case groups == 1:
		b.Open, b.OpenBytes = last.Count(p.Start, last.Next), last.BytesFrom(p.Start)
		return b, true
	}
	tables := OpenJobsOf(p, nil)
	u := d.unionUpTo(p, tables, b.Untouched)
	removed := tables.sum(0, p.Start)
	b.Open = max(u.jobs-removed.jobs, largestLag-int64(p.End-b.Untouched), 0)
	b.OpenBytes = max(u.bytes-removed.bytes, 0)
	for _, t := range tables {
		if t.Next <= b.Untouched {
			b.OpenBytes = max(b.OpenBytes, t.BytesFrom(p.Start))
		}
	}
	return b, u.end == b.Untouched
}

// WithoutFirst returns the backlog of a partition once its first message is removed.
func (b Backlog) WithoutFirst(p *state.Partition) Backlog {
	if b.First == b.Untouched {
		return Backlog{First: b.First + 1, Untouched: b.First + 1}
	}
	tables := OpenJobsOf(p, nil)
	b.Open, b.OpenBytes = max(b.Open-1, 0), max(b.OpenBytes-tables.sum(b.First, b.First+1).bytes, 0)
	b.First, _ = tables.Next(b.First+1, b.Untouched)
	return b
}

// jobSum is a number of jobs with the sum of their sizes.
type jobSum struct{ jobs, bytes int64 }

func (s *jobSum) add(each jobSum, times int64) {
	s.jobs += times * each.jobs
	s.bytes += times * each.bytes
}

// jobUnion counts the jobs before an offset that are in a span of any group. It follows each change of a span, so that
// a push to a limited queue need not compare the tables of its groups.
type jobUnion struct {
	end queend.Offset
	jobSum
}

// unionUpTo moves the end of a partition's union one step towards an offset.
func (d *Dispatcher) unionUpTo(p *state.Partition, tables JobTables, end queend.Offset) jobUnion {
	u := d.unions[p]
	if u.end > end {
		u = jobUnion{}
	}
	for _, t := range tables {
		end = t.StepEnd(u.end, end)
	}
	u.add(tables.sum(u.end, end), 1)
	u.end = end
	d.unions[p] = u
	return u
}

// followUnion is SpansReplaced for the union, if the partition has one.
func (d *Dispatcher) followUnion(p *state.Partition, g *state.Group, replaced []*state.JobSpan, span *state.JobSpan) {
	u, has := d.unions[p]
	if !has {
		return
	}
	others := OpenJobsOf(p, g)
	own := func(span *state.JobSpan) (sum jobSum) {
		for n, theirs := range others.parts(span.First, min(span.Last+1, u.end)) {
			sum.add(jobSum{1 - theirs.jobs, max(int64(span.Size)-theirs.bytes, 0)}, n)
		}
		return sum
	}
	for _, old := range replaced {
		u.add(own(old), -1)
	}
	if span != nil {
		u.add(own(span), 1)
	}
	d.unions[p] = u
}

// forgetUnion is for an index that is dropped. The union is wrong if that still has jobs, and may be of no more use if
// it is empty itself.
func (d *Dispatcher) forgetUnion(p *state.Partition, x *jobIndex) {
	if x.running+x.delayed+x.waiting > 0 || d.unions[p].jobs == 0 {
		delete(d.unions, p)
	}
}

// JobTables are the open jobs of several groups in one partition.
type JobTables []*state.Jobs

// OpenJobsOf returns the tables of all groups but one, which may be nil.
func OpenJobsOf(p *state.Partition, except *state.Group) (tables JobTables) {
	for _, g := range p.Queue.Groups {
		if g != except && Of(g).jobs.find(p) != nil {
			tables = append(tables, p.Cursors.Find(g.ID).Jobs())
		}
	}
	return tables
}

// Next returns the first part of [from, end) that is in a span. Without one, both results are end.
func (tables JobTables) Next(from, end queend.Offset) (first, after queend.Offset) {
	first, after = end, end
	for _, t := range tables {
		if span := t.FirstFrom(from); span != nil && max(span.First, from) < first {
			first, after = max(span.First, from), min(span.Last+1, end)
		}
	}
	return first, after
}

// parts divides [from, end) wherever a span begins or ends. It yields the length of each part, and what each of its
// offsets counts: nothing, or one job of the largest size that a group has for it.
func (tables JobTables) parts(from, end queend.Offset) iter.Seq2[int64, jobSum] {
	return func(yield func(int64, jobSum) bool) {
		for from < end {
			after, each := end, jobSum{}
			for _, t := range tables {
				switch span := t.FirstFrom(from); {
				case span == nil:
				case span.First > from:
					after = min(after, span.First)
				default:
					after, each = min(after, span.Last+1), jobSum{1, max(each.bytes, int64(span.Size))}
				}
			}
			if !yield(int64(after-from), each) {
				return
			}
			from = after
		}
	}
}

func (tables JobTables) sum(from, end queend.Offset) (sum jobSum) {
	for n, each := range tables.parts(from, end) {
		sum.add(each, n)
	}
	return sum
}
