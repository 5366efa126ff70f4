package delivery

import (
	"slices"

	"queend"
	"queend/internal/state"
)

// ReadyQueue is the FIFO of partitions that appear ready for one group, each at most once. A pop
// checks every entry that it takes, so a stale entry is harmless, but a missing one would stall
// the partition. It holds numbers, so that the partitions of a backlog can be packed.
type ReadyQueue struct {
	items   []queend.PartitionID
	head    int
	in      map[queend.PartitionID]uint64 // the masks of the queued partitions, by state.PageOf
	removed int                           // the items that are not in those masks
}

// keptItems is how many unused places are not worth freeing.
const keptItems = 1024

// add appends a partition, unless it is queued already.
func (r *ReadyQueue) add(id queend.PartitionID) {
	if r.in == nil {
		r.in = map[queend.PartitionID]uint64{}
	}
	page, bit := state.PageOf(id)
	if mask := r.in[page]; mask&bit == 0 {
		r.in[page] = mask | bit
		r.items = append(r.items, id)
	}
}

// has reports whether a partition is queued.
func (r *ReadyQueue) has(id queend.PartitionID) bool {
	page, bit := state.PageOf(id)
	return r.in[page]&bit != 0
}

func (r *ReadyQueue) unmark(id queend.PartitionID) (wasQueued bool) {
	page, bit := state.PageOf(id)
	mask := r.in[page]
	if mask&^bit == 0 {
		delete(r.in, page)
	} else {
		r.in[page] = mask &^ bit
	}
	return mask&bit != 0
}

// remove drops a deleted partition, which must not be added again. A group that never pops would otherwise collect
// them.
func (r *ReadyQueue) remove(id queend.PartitionID) {
	if r.unmark(id) {
		r.removed++
	}
	if r.removed > r.Len() {
		left := slices.DeleteFunc(r.items[r.head:], func(id queend.PartitionID) bool { return !r.has(id) })
		r.items, r.head, r.removed = append([]queend.PartitionID(nil), left...), 0, 0
	}
}

// frontRoom is how many places putFirst makes at once, so that it seldom moves all entries.
const frontRoom = 64

// putFirst moves a partition to the front, if it is queued. It searches from the end, where a returned partition is.
func (r *ReadyQueue) putFirst(id queend.PartitionID) {
	if !r.has(id) {
		return
	}
	at := len(r.items) - 1
	for r.items[at] != id {
		at--
	}
	r.items = slices.Delete(r.items, at, at+1)
	if r.head == 0 {
		r.items, r.head = slices.Insert(r.items, 0, make([]queend.PartitionID, frontRoom)...), frontRoom
	}
	r.head--
	r.items[r.head] = id
}

// take removes and returns the first partition, or 0.
func (r *ReadyQueue) take() queend.PartitionID {
	for r.head < len(r.items) {
		id := r.items[r.head]
		r.head++
		if r.head == len(r.items) {
			r.items, r.head = r.items[:0], 0
		} else if r.head > keptItems && r.head*2 > len(r.items) {
			r.items, r.head = slices.Clone(r.items[r.head:]), 0
		}
		if r.unmark(id) {
			return id
		}
		r.removed--
	}
	return 0
}

// Len counts the entries, stale ones included.
func (r *ReadyQueue) Len() int { return len(r.items) - r.head - r.removed }

// each passes the entries to yield in order, until it returns false.
func (r *ReadyQueue) each(yield func(queend.PartitionID) bool) {
	for _, id := range r.items[r.head:] {
		if r.has(id) && !yield(id) {
			return
		}
	}
}
