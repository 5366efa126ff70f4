package delivery

import (
	"container/heap"
	"math/bits"

	"queend/internal/state"
)

// usage is what a key, or the whole group, has of its limits in use.
type usage struct {
	leased   int32 // jobs and ordered partitions with a live lease
	promised int32 // further places that grants hold
	reserved int32 // tokens that grants hold
}

// places returns how many more of those may be leased under a concurrency, which is 0 if there is no limit.
func (u *usage) places(concurrency int64) int {
	if concurrency == 0 {
		return unlimited
	}
	return int(concurrency) - int(u.leased+u.promised)
}

// key is an active key: one with a ready partition, a lease, a grant or a bucket that is not full (FL32).
type key struct {
	name   string
	bucket bucket
	usage

	// Its ready partitions are in one circular list for each priority.
	heads     listHeads
	ready     int32  // the length of all lists
	morePops  int32  // the sum of theirs
	claimable int32  // how many pops its limits allowed when it was last placed
	lists     uint16 // a bit for each list that is not empty
	priority  uint8  // the highest with a ready partition, when it last had one

	turn    float64 // in the virtual time of its priority; see Scheduler
	arrival uint64  // orders the keys with the same turn
	due     int64   // when it must be placed again, while it is in Scheduler.timed

	heap  *keyHeap // the heap that it is in, or nil
	index int32    // its position there

	deliveries uint32 // counts the grants that have delivered

	pause, crowding holdEnd // of its pause, and of its time at its concurrency

	ownRate bool // an override set its rate when it was last placed
}

// listHeads holds the first slot of each list of a key, or nil. Most keys use only the lowest priority, so the room for
// the others is allocated when it is needed.
type listHeads struct {
	lowest *slot
	higher *[priorities - 1]*slot
}

// first returns the head of one of the key's lists.
func (k *key) first(priority uint8) **slot {
	if priority == 0 {
		return &k.heads.lowest
	}
	if k.heads.higher == nil {
		k.heads.higher = new([priorities - 1]*slot)
	}
	return &k.heads.higher[priority-1]
}

// slot is what the scheduler knows of a partition that is ready or leased.
type slot struct {
	key        *key             // which stays active for as long as it has a slot
	ready      *state.Partition // nil unless it is in the list of its key
	prev, next *slot            // its neighbours in that list
	priority   uint8            // of that list
	morePops   uint8
	leased     int32
}

// enqueue appends a partition to a ready list of its key.
func (s *Scheduler) enqueue(at *slot, p *state.Partition, priority uint8) {
	k := at.key
	at.ready, at.priority = p, priority
	if first := *k.first(priority); first == nil {
		k.lists |= 1 << priority
		*k.first(priority), at.prev, at.next = at, at, at
	} else {
		at.prev, at.next = first.prev, first
		at.prev.next, at.next.prev = at, at
	}
	k.morePops += int32(at.morePops)
	k.ready++
	s.ready++
}

// dequeue removes a partition from its ready list.
func (s *Scheduler) dequeue(at *slot) {
	k := at.key
	if at.next == at {
		k.lists &^= 1 << at.priority
		*k.first(at.priority) = nil
	} else if *k.first(at.priority) == at {
		*k.first(at.priority) = at.next
	}
	at.prev.next, at.next.prev = at.next, at.prev
	at.ready, at.prev, at.next = nil, nil, nil
	k.morePops -= int32(at.morePops)
	k.ready--
	s.ready--
}

// eachOf passes the ready partitions of a key to yield, the most urgent first, and reports whether it wants more.
func (s *Scheduler) eachOf(k *key, yield func(*state.Partition) bool) bool {
	for priority := bits.Len16(k.lists) - 1; priority >= 0; priority-- {
		first := *k.first(uint8(priority))
		for at, more := first, first != nil; more; more = at != first {
			if !yield(at.ready) {
				return false
			}
			at = at.next
		}
	}
	return true
}

// keyHeap is a heap.Interface with the key on top that comes first.
type keyHeap struct {
	keys   []*key
	before func(a, b *key) bool
}

func byTurn(a, b *key) bool {
	if a.priority != b.priority {
		return a.priority > b.priority
	}
	return a.turn < b.turn || a.turn == b.turn && a.arrival < b.arrival
}

func byDue(a, b *key) bool { return a.due < b.due }

// top returns the first key, or nil.
func (h *keyHeap) top() *key {
	if len(h.keys) == 0 {
		return nil
	}
	return h.keys[0]
}

func (h *keyHeap) Len() int           { return len(h.keys) }
func (h *keyHeap) Less(i, j int) bool { return h.before(h.keys[i], h.keys[j]) }

func (h *keyHeap) Swap(i, j int) {
	h.keys[i], h.keys[j] = h.keys[j], h.keys[i]
	h.keys[i].index, h.keys[j].index = int32(i), int32(j)
}

func (h *keyHeap) Push(x any) {
	k := x.(*key)
	k.heap, k.index, h.keys = h, int32(len(h.keys)), append(h.keys, k)
}

func (h *keyHeap) Pop() any {
	last := len(h.keys) - 1
	k := h.keys[last]
	k.heap, h.keys[last], h.keys = nil, nil, h.keys[:last]
	return k
}

// moveTo puts the key at its place in a heap, or in none if that is nil.
func (k *key) moveTo(h *keyHeap) {
	if k.heap == h && h != nil {
		heap.Fix(h, int(k.index))
		return
	}
	if k.heap != nil {
		heap.Remove(k.heap, int(k.index))
	}
	if h != nil {
		heap.Push(h, k)
	}
}
