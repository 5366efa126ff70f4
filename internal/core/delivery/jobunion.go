package delivery

import (
	"queend"
	"queend/internal/core/state"
	"queend/internal/core/store"
)

// Backlog is what the active groups of a partition have yet to complete, with each message counted once (P7).
type Backlog struct {
	First     queend.Offset // as for Slowest
	Untouched queend.Offset // some group needs every message from here on; without open jobs it equals First
	Open      int64         // the jobs between the two that some group needs
}

// BacklogOf returns the backlog of a partition. The lookup is as for PositionOf. Many open jobs of several groups take
// more than one call to count for the first time. Until they are counted, Open may be too low.
func (d *Dispatcher) BacklogOf(lookup *store.IDLookup, p *state.Partition) (b Backlog, counted bool) {
	b = Backlog{First: p.End, Untouched: p.End}
	var groups, largestLag int64
	var last *state.Jobs
	for g := range p.Queue.ActiveGroups {
		pos, _ := PositionOf(lookup, g, p)
		untouched := pos.Next
		if t := pos.Cursor.Jobs(); t != nil {
			untouched = p.Reservations().Next(g.Name, max(t.Next, p.Start))
			last, largestLag = t, max(largestLag, pos.Lag(g, p))
		}
		b.First, b.Untouched = min(b.First, pos.Next), min(b.Untouched, untouched)
		groups++
	}
	switch {
	case groups == 0:
		return Backlog{First: p.Start, Untouched: p.Start}, true
	case b.First == b.Untouched:
		return b, true
	case groups == 1:
		b.Open = last.Count(p.Start, last.Next)
		return b, true
	}
	tables := OpenJobsOf(p, nil)
	u := d.unionUpTo(p, tables, b.Untouched)
	b.Open = max(u.jobs-tables.count(0, p.Start), largestLag-int64(p.End-b.Untouched), 0)
	return b, u.end == b.Untouched
}

// jobUnion counts the jobs before an offset that are in a span of any group. It follows each change of a span, so that
// a push to a limited queue need not compare the tables of its groups.
type jobUnion struct {
	end  queend.Offset
	jobs int64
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
	d.unions[p] = jobUnion{end, u.jobs + tables.count(u.end, end)}
	return d.unions[p]
}

// followUnion is SpansReplaced for the union, if the partition has one.
func (d *Dispatcher) followUnion(p *state.Partition, g *state.Group, replaced []*state.JobSpan, span *state.JobSpan) {
	u, has := d.unions[p]
	if !has {
		return
	}
	others := OpenJobsOf(p, g)
	own := func(span *state.JobSpan) int64 {
		end := min(span.Last+1, u.end)
		return int64(max(end-span.First, 0)) - others.count(span.First, end)
	}
	for _, old := range replaced {
		u.jobs -= own(old)
	}
	if span != nil {
		u.jobs += own(span)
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
		if g != except && Of(g).jobs[p] != nil {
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

func (tables JobTables) count(from, end queend.Offset) (n int64) {
	for from < end {
		first, after := tables.Next(from, end)
		n, from = n+int64(after-first), after
	}
	return n
}
