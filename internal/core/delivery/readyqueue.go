package delivery

import (
	"slices"

	"queend/internal/core/state"
)

// ReadyQueue is the FIFO of partitions that appear ready for one group, each at most once. A pop
// checks every entry that it takes, so a stale entry is harmless, but a missing one would stall
// the partition.
type ReadyQueue struct {
	items []*state.Partition
	head  int
	in    []uint64 // one bit for each partition, by Partition.Ordinal
}

// add appends p, unless it is queued already.
func (r *ReadyQueue) add(p *state.Partition) {
	word, bit := int(p.Ordinal/64), uint64(1)<<(p.Ordinal%64)
	for word >= len(r.in) {
		r.in = append(r.in, make([]uint64, word+1-len(r.in))...)
	}
	if r.in[word]&bit == 0 {
		r.in[word] |= bit
		r.items = append(r.items, p)
	}
}

// has reports whether p is queued.
func (r *ReadyQueue) has(p *state.Partition) bool {
	word := int(p.Ordinal / 64)
	return p.Ordinal >= 0 && word < len(r.in) && r.in[word]&(1<<(p.Ordinal%64)) != 0
}

// frontRoom is how many places putFirst makes at once, so that it seldom moves all entries.
const frontRoom = 64

// putFirst moves p to the front, if it is queued. It searches from the end, where a returned partition is.
func (r *ReadyQueue) putFirst(p *state.Partition) {
	if !r.has(p) {
		return
	}
	at := len(r.items) - 1
	for r.items[at] != p {
		at--
	}
	r.items = slices.Delete(r.items, at, at+1)
	if r.head == 0 {
		r.items, r.head = slices.Insert(r.items, 0, make([]*state.Partition, frontRoom)...), frontRoom
	}
	r.head--
	r.items[r.head] = p
}

// Take removes and returns the first partition that still exists, or nil.
func (r *ReadyQueue) Take() *state.Partition {
	for r.head < len(r.items) {
		p := r.items[r.head]
		r.items[r.head] = nil
		r.head++
		if r.head == len(r.items) {
			r.items, r.head = r.items[:0], 0
		} else if r.head > 1024 && r.head*2 > len(r.items) {
			n := copy(r.items, r.items[r.head:])
			clear(r.items[n:])
			r.items, r.head = r.items[:n], 0
		}
		if p.Ordinal >= 0 {
			r.in[p.Ordinal/64] &^= 1 << (p.Ordinal % 64)
			return p
		}
	}
	return nil
}

// Len counts the entries, stale ones included.
func (r *ReadyQueue) Len() int { return len(r.items) - r.head }

// Each passes the entries to yield in order, until it returns false.
func (r *ReadyQueue) Each(yield func(*state.Partition) bool) {
	for _, p := range r.items[r.head:] {
		if p.Ordinal >= 0 && !yield(p) {
			return
		}
	}
}
