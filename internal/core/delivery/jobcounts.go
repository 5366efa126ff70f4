package delivery

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"queend"
	"queend/internal/core/state"
)

// JobCounts divides the lag of a cursor that delivers jobs (P7).
type JobCounts struct {
	Ready   int64 // new jobs and due retries, although a limit or the queue's delay options may hold them
	Running int64
	Delayed int64 // by a retry delay
}

// CountJobs counts the retained jobs that the group has yet to complete.
func (pos Position) CountJobs(g *state.Group, p *state.Partition, now int64) JobCounts {
	x := indexOf(p, g)
	n := JobCounts{Running: x.running, Delayed: x.delayed}
	subtract := func(span *state.JobSpan) {
		if span.Unacked {
			n.Running -= span.Len()
		} else {
			n.Delayed -= span.Len()
		}
	}
	for span := range x.timed.while(x.timed.first(), func(span *state.JobSpan) bool { return span.Until <= now }) {
		subtract(span)
	}
	for span := range pos.Cursor.Jobs().Overlapping(0, p.Start) {
		if span.Until > now {
			subtract(new(span.Within(0, p.Start)))
		}
	}
	n.Ready = pos.Lag(g, p) - n.Running - n.Delayed
	return n
}

// LeasedJobs yields the jobs of a partition that a lease holds now, in the order of their offsets.
func LeasedJobs(at GroupPartition, lease queend.ID, now int64) iter.Seq[*state.JobSpan] {
	return func(yield func(*state.JobSpan) bool) {
		x := indexOf(at.Partition, at.Group)
		for span := range x.leases.while(x.firstOf(lease), func(s *state.JobSpan) bool { return s.Lease == lease }) {
			if span.Leased(now) && !yield(span) {
				return
			}
		}
	}
}

// Lapsed reports whether a lease is remembered to have lost jobs by an expiry, a release or a seek.
func (d *Dispatcher) Lapsed(lease queend.ID) bool { return d.lapsed.get(lease) != nil }

// WithOpenJobs returns the partitions in which the cursor of a group has state.Jobs, in the order of their creation.
func WithOpenJobs(g *state.Group) []*state.Partition {
	return slices.SortedFunc(maps.Keys(Of(g).jobs), func(a, b *state.Partition) int { return cmp.Compare(a.ID, b.ID) })
}
