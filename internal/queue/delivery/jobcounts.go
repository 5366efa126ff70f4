package delivery

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// JobCounts divides the lag of a cursor that delivers jobs (P7).
type JobCounts struct {
	Ready   int64 // new jobs and due retries, although a limit or the queue's delay options may hold them
	Running int64
	Delayed int64 // by a retry delay, or as in BehindJobs

	Failing int64 // those of all three kinds that have failed before
}

// Add adds other counts to n.
func (n *JobCounts) Add(o JobCounts) {
	*n = JobCounts{n.Ready + o.Ready, n.Running + o.Running, n.Delayed + o.Delayed, n.Failing + o.Failing}
}

// CountJobs counts the retained jobs that the group has yet to complete.
func (pos Position) CountJobs(g *state.Group, p *state.Partition, now int64) JobCounts {
	x := indexOf(p, g)
	n := JobCounts{Running: x.running, Delayed: x.delayed + pos.BehindJobs(g, p), Failing: x.usage.failed}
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
		removed := new(span.Within(0, p.Start))
		n.Failing -= usageOf(removed).failed
		if span.Until > now {
			subtract(removed)
		}
	}
	n.Ready = pos.Lag(g, p) - n.Running - n.Delayed
	return n
}

// BehindJobs counts the messages that wait for the open jobs, because their queue is ordered again (P11).
func (pos Position) BehindJobs(g *state.Group, p *state.Partition) int64 {
	return p.CountFor(g.Name, pos.jobsEnd(p), p.End)
}

// EarlyJobs counts the new jobs that delayedProcessing or windowBuffer holds back, which CountJobs takes to be ready.
// Until the lookup has loaded, the result is an estimate. A repeated lookup must use the same time.
func (d *Dispatcher) EarlyJobs(
	lookup *store.IDLookup, pos Position, g *state.Group, p *state.Partition, at int64,
) (n int64, exact bool) {
	o, from := &p.Queue.Options, pos.FirstNew(g, p)
	delay := max(o.DelayedProcessing, o.WindowBuffer) * state.Second
	if delay == 0 || from >= p.End || p.LastPush+delay <= at {
		return 0, true
	}
	pushed, exact := lookup.TimeAt(p, from)
	if !exact {
		pushed, _ = p.EstimateTimestamp(from)
	}
	if d.VisibleAt(p, Position{Next: from}, pushed, true) <= at {
		if o.DelayedProcessing == 0 || !exact {
			return 0, exact
		}
		from, exact = lookup.FirstAt(p, at-o.DelayedProcessing*state.Second+1)
		if !exact {
			return 0, false
		}
	}
	left := state.SpanStep
	for span := range indexOf(p, g).dueWith(rankNew) {
		n += int64(max(span.Last+1-max(span.First, from), 0))
		left--
		if left == 0 {
			break
		}
	}
	return n + p.CountFor(g.Name, max(from, pos.Untouched()), pos.jobsEnd(p)), exact
}

// LongestWaiting returns the job that has been deliverable for longest, and since when, which is state.Never if there
// is none. The time of a new job may lie ahead, and is an estimate until the lookup, which may be nil, has loaded.
func (pos Position) LongestWaiting(
	lookup *store.IDLookup, g *state.Group, p *state.Partition,
) (off queend.Offset, since int64, exact bool) {
	off, since, exact = pos.Next, state.Never, true
	if first := pos.FirstNew(g, p); first < p.End {
		since, exact = lookup.TimeAt(p, first)
		if !exact {
			since, _ = p.EstimateTimestamp(first)
		}
		o := &p.Queue.Options
		off, since = first, since+max(o.DelayedProcessing, o.WindowBuffer)*state.Second
	}
	if retry := indexOf(p, g).firstDue(0); retry != nil && retry.Last >= p.Start {
		if due := max(retry.Until, retry.Claimed); due < since {
			off, since = max(retry.First, p.Start), due
		}
	}
	return off, since, exact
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

// LeasedRanges yields what a lease holds now in a partition, as ranges [from, end). Some messages of an ordered batch
// may be done.
func LeasedRanges(at GroupPartition, lease queend.ID, now int64) iter.Seq2[queend.Offset, queend.Offset] {
	return func(yield func(from, end queend.Offset) bool) {
		if cur := at.Partition.Cursors.Find(at.Group.ID); cur.Leased(now) && cur.Inflight.Lease == lease {
			yield(max(cur.Committed+1, cur.Inflight.AttemptStart), cur.Inflight.BatchEnd+1)
			return
		}
		LeasedJobs(at, lease, now)(func(span *state.JobSpan) bool { return yield(span.First, span.Last+1) })
	}
}

// RunningJobs yields the leased jobs of a group in a partition, as far as state.SpanStep spans have them. The ids of
// leases rise with time, so the oldest come first.
func RunningJobs(p *state.Partition, g *state.Group, now int64) iter.Seq[*state.JobSpan] {
	return func(yield func(*state.JobSpan) bool) {
		x, left := indexOf(p, g), state.SpanStep
		for span := range x.leases.while(x.leases.first(), func(*state.JobSpan) bool { return left > 0 }) {
			left--
			if span.Leased(now) && !yield(span) {
				return
			}
		}
	}
}

// NextJobEnd returns when the next lease or retry delay of a group in a partition ends, or state.Never. That may have
// passed a moment ago.
func NextJobEnd(p *state.Partition, g *state.Group) int64 { return indexOf(p, g).nextEnd() }

// NoteLapsed remembers that a lease has lost jobs by a timeout.
func (d *Dispatcher) NoteLapsed(lease queend.ID) { d.lapsed.use(lease) }

// Lapsed reports whether a lease is remembered to have lost jobs by an expiry, a timeout, a release or a seek.
func (d *Dispatcher) Lapsed(lease queend.ID) bool { return d.lapsed.get(lease) != nil }

// WithOpenJobs returns the partitions in which the cursor of a group has state.Jobs, in the order of their creation.
func WithOpenJobs(g *state.Group) []*state.Partition {
	byID := func(a, b *state.Partition) int { return cmp.Compare(a.ID, b.ID) }
	return slices.SortedFunc(maps.Keys(Of(g).jobs.all), byID)
}
