package sched

import (
	"cmp"
	"container/heap"
)

// Deadlines holds at most one deadline for each key. Unlike a timer of a [Wheel], a deadline can be moved or removed,
// which takes logarithmic time. The zero value is empty. It is not safe for concurrent use.
type Deadlines[K comparable] struct {
	byKey  map[K]*deadline[K]
	byTime deadlineHeap[K]
	added  uint64
}

type deadline[K comparable] struct {
	key    K
	due    int64
	number uint64 // orders those that are due at the same time
	index  int    // in byTime
}

// Set makes the deadline of a key due, unless it has an earlier one.
func (d *Deadlines[K]) Set(key K, due int64) {
	switch x := d.byKey[key]; {
	case x == nil:
		if d.byKey == nil {
			d.byKey = map[K]*deadline[K]{}
		}
		d.added++
		x = &deadline[K]{key: key, due: due, number: d.added}
		d.byKey[key] = x
		heap.Push(&d.byTime, x)
	case due < x.due:
		x.due = due
		heap.Fix(&d.byTime, x.index)
	}
}

// Remove drops the deadline of a key, if it has one.
func (d *Deadlines[K]) Remove(key K) {
	if x := d.byKey[key]; x != nil {
		heap.Remove(&d.byTime, x.index)
		delete(d.byKey, key)
	}
}

// Next returns the earliest deadline, if there is any.
func (d *Deadlines[K]) Next() (due int64, ok bool) {
	if len(d.byTime) == 0 {
		return 0, false
	}
	return d.byTime[0].due, true
}

// Take removes at most n deadlines that are at or before now, and returns their keys, the earliest first.
func (d *Deadlines[K]) Take(now int64, n int) (keys []K) {
	for len(keys) < n && len(d.byTime) > 0 && d.byTime[0].due <= now {
		key := d.byTime[0].key
		d.Remove(key)
		keys = append(keys, key)
	}
	return keys
}

// deadlineHeap is a heap.Interface with the earliest deadline on top.
type deadlineHeap[K comparable] []*deadline[K]

func (h deadlineHeap[K]) Len() int { return len(h) }

func (h deadlineHeap[K]) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].due, h[j].due), cmp.Compare(h[i].number, h[j].number)) < 0
}

func (h deadlineHeap[K]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *deadlineHeap[K]) Push(x any) {
	added := x.(*deadline[K])
	added.index = len(*h)
	*h = append(*h, added)
}

func (h *deadlineHeap[K]) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return x
}
