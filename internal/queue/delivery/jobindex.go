package delivery

import (
	"bytes"
	"cmp"
	"iter"

	"github.com/tidwall/btree"

	"queend"
	"queend/internal/state"
)

// jobIndex orders the spans of one cursor's state.Jobs. Each is in either timed or due, and Dispatcher.advance moves it
// from the first to the second.
type jobIndex struct {
	timed  spanSet // the leases and retry delays that have not been seen to end, by their ends
	due    spanSet // all others, by rank and then by the time since which they wait
	leases spanSet // the leases in timed again, by their ids

	running, delayed int64 // the jobs in timed
	waiting          int64 // the jobs in due
	usage            jobUsage

	blamed   *state.JobSpan // the job in due that has last reached the delivery limit, or nil
	newFirst bool           // the last claim began with a retry, so the next begins with a new job (P4)
}

func newJobIndex() *jobIndex {
	return &jobIndex{timed: spanSet{less: byEnd}, due: spanSet{less: byRank}, leases: spanSet{less: byLease}}
}

// jobIndexes has the indexes of a group's cursors with open jobs. It remembers its last answer, because a claim or an
// ack asks for the same partition about ten times in a row. The zero value is empty.
type jobIndexes struct {
	all       map[*state.Partition]*jobIndex
	last      *state.Partition
	lastIndex *jobIndex
}

// find returns the index of a partition, or nil.
func (s *jobIndexes) find(p *state.Partition) *jobIndex {
	if p != s.last {
		s.last, s.lastIndex = p, s.all[p]
	}
	return s.lastIndex
}

func (s *jobIndexes) put(p *state.Partition, x *jobIndex) {
	if s.all == nil {
		s.all = map[*state.Partition]*jobIndex{}
	}
	s.all[p], s.last, s.lastIndex = x, p, x
}

func (s *jobIndexes) remove(p *state.Partition) {
	delete(s.all, p)
	s.last, s.lastIndex = p, nil
}

// rankNew is the rank of jobs that were never delivered. That of the others is their number of losses.
const rankNew = -1

func rankOf(span *state.JobSpan) int32 {
	if span.Deliveries == 0 {
		return rankNew
	}
	return span.Losses
}

func byEnd(a, b *state.JobSpan) bool {
	return cmp.Or(cmp.Compare(a.Until, b.Until), cmp.Compare(a.First, b.First)) < 0
}

func byRank(a, b *state.JobSpan) bool {
	if rankOf(a) != rankOf(b) {
		return rankOf(a) < rankOf(b)
	}
	return byEnd(a, b)
}

func byLease(a, b *state.JobSpan) bool {
	return cmp.Or(bytes.Compare(a.Lease[:], b.Lease[:]), cmp.Compare(a.First, b.First)) < 0
}

func (x *jobIndex) add(span *state.JobSpan, timed bool) {
	switch {
	case !timed:
		x.due.add(span)
		x.waiting += span.Len()
	case span.Unacked:
		x.timed.add(span)
		x.leases.add(span)
		x.running += span.Len()
	default:
		x.timed.add(span)
		x.delayed += span.Len()
	}
}

func (x *jobIndex) remove(span *state.JobSpan) (timed bool) {
	if span == x.blamed {
		x.blamed = nil
	}
	timed = x.timed.remove(span)
	switch {
	case !timed:
		x.due.remove(span)
		x.waiting -= span.Len()
	case span.Unacked:
		x.leases.remove(span)
		x.running -= span.Len()
	default:
		x.delayed -= span.Len()
	}
	return timed
}

// nextEnd returns when the next lease or delay ends, or state.Never.
func (x *jobIndex) nextEnd() int64 {
	if first := x.timed.first(); first != nil {
		return first.Until
	}
	return state.Never
}

// firstDue returns the first due span with at least a rank, or nil.
func (x *jobIndex) firstDue(rank int32) *state.JobSpan {
	if first := x.due.first(); first == nil || rankOf(first) >= rank {
		return first
	}
	return x.due.firstFrom(&state.JobSpan{JobState: state.JobState{Deliveries: 1, Losses: rank}})
}

// dueWith yields the due spans of one rank, those that have waited longest first.
func (x *jobIndex) dueWith(rank int32) iter.Seq[*state.JobSpan] {
	return func(yield func(*state.JobSpan) bool) {
		x.due.ascend(x.firstDue(rank), func(span *state.JobSpan) bool { return rankOf(span) == rank && yield(span) })
	}
}

// firstOf returns the first span of a lease, or nil.
func (x *jobIndex) firstOf(lease queend.ID) *state.JobSpan {
	if x.running == 0 {
		return nil
	}
	first := x.leases.firstFrom(&state.JobSpan{JobState: state.JobState{Lease: lease}})
	if first == nil || first.Lease != lease {
		return nil
	}
	return first
}

// spanSet is an ordered set. It makes a tree only for a second span, because with many keys most pools have one.
type spanSet struct {
	less func(a, b *state.JobSpan) bool
	only *state.JobSpan // nil once there is a tree
	tree any            // a *spanTree, hidden for the reason that state/tree.go gives
}

type spanTree = btree.BTreeG[*state.JobSpan]

func (s *spanSet) add(span *state.JobSpan) {
	switch {
	case s.tree != nil:
		s.tree.(*spanTree).Set(span)
	case s.only == nil:
		s.only = span
	default:
		tree := btree.NewBTreeGOptions(s.less, btree.Options{NoLocks: true})
		tree.Set(s.only)
		tree.Set(span)
		s.tree, s.only = tree, nil
	}
}

func (s *spanSet) remove(span *state.JobSpan) (found bool) {
	if s.tree != nil {
		_, found = s.tree.(*spanTree).Delete(span)
	} else if s.only == span {
		s.only, found = nil, true
	}
	return found
}

func (s *spanSet) first() *state.JobSpan {
	if s.tree == nil {
		return s.only
	}
	span, _ := s.tree.(*spanTree).Min()
	return span
}

func (s *spanSet) firstFrom(pivot *state.JobSpan) *state.JobSpan {
	for span := range s.while(pivot, anySpan) {
		return span
	}
	return nil
}

func anySpan(*state.JobSpan) bool { return true }

// while yields the spans from a pivot on for as long as they pass a test, or none if the pivot is nil. The set must not
// change meanwhile.
func (s *spanSet) while(pivot *state.JobSpan, test func(*state.JobSpan) bool) iter.Seq[*state.JobSpan] {
	return func(yield func(*state.JobSpan) bool) {
		s.ascend(pivot, func(span *state.JobSpan) bool { return test(span) && yield(span) })
	}
}

func (s *spanSet) ascend(pivot *state.JobSpan, yield func(*state.JobSpan) bool) {
	switch {
	case pivot == nil:
	case s.tree != nil:
		s.tree.(*spanTree).Ascend(pivot, yield)
	case s.only != nil && !s.less(s.only, pivot):
		yield(s.only)
	}
}
