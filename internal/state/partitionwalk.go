package state

import (
	"iter"
	"math/bits"

	"queend"
)

// Walk is a position among some partitions, in the order of their creation. Its methods need the state lock, which may
// be released between them. A copy of a Walk goes on from the same position.
type Walk struct {
	From queend.PartitionID // the lowest number that is still to come
	ids  *idSet
}

// Walk begins a walk over the partitions of the queue, including those that are added meanwhile.
func (q *Queue) Walk() Walk { return q.WalkFrom(0) }

// WalkFrom is Walk from a number on.
func (q *Queue) WalkFrom(id queend.PartitionID) Walk { return Walk{id, &q.partitions} }

// Next returns the numbers of at most n further partitions.
func (w *Walk) Next(n int) []queend.PartitionID {
	ids := make([]queend.PartitionID, 0, min(n, w.ids.count))
	for page, mask := range w.ids.masksFrom(w.From) {
		for id := range InPage(page, mask) {
			if len(ids) == n {
				return ids
			}
			ids = append(ids, id)
			w.From = id + 1
		}
	}
	return ids
}

// Skip passes over n partitions.
func (w *Walk) Skip(n int) {
	for page, mask := range w.ids.masksFrom(w.From) {
		if n < PageSize {
			break
		}
		n -= bits.OnesCount64(mask)
		w.From = page + PageSize
	}
	w.Next(n)
}

// Done reports whether no partition is left.
func (w *Walk) Done() bool {
	for range w.ids.masksFrom(w.From) {
		return false
	}
	return true
}

// Rest yields the remaining numbers. The state may change meanwhile, so some may be of deleted partitions.
func (w Walk) Rest() iter.Seq[queend.PartitionID] {
	return func(yield func(queend.PartitionID) bool) {
		for !w.Done() {
			for _, id := range w.Next(WalkStep) {
				if !yield(id) {
					return
				}
			}
		}
	}
}
