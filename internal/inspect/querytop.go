package inspect

import "slices"

// top keeps the first limit items in the order of compare, so that a sorted page of millions of
// rows needs only the memory of the page.
type top[T any] struct {
	limit   int
	compare func(x, y T) int
	items   []T // a max-heap once full
}

func (t *top[T]) add(item T) {
	switch n := len(t.items); {
	case n < t.limit:
		if n == cap(t.items) { // append grows large slices by a quarter, and leaves much garbage
			t.items = slices.Grow(t.items, min(max(n, 16), t.limit-n))
		}
		t.items = append(t.items, item)
		if n+1 == t.limit {
			for i := t.limit / 2; i >= 0; i-- {
				t.sink(i)
			}
		}
	case n > 0 && t.compare(item, t.items[0]) < 0:
		t.items[0] = item
		t.sink(0)
	}
}

// last returns the item that a new one must precede, if t is full.
func (t *top[T]) last() (item T, full bool) {
	if len(t.items) == 0 || len(t.items) < t.limit {
		return item, false
	}
	return t.items[0], true
}

func (t *top[T]) sink(i int) {
	for {
		largest := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(t.items); child++ {
			if t.compare(t.items[child], t.items[largest]) > 0 {
				largest = child
			}
		}
		if largest == i {
			return
		}
		t.items[i], t.items[largest] = t.items[largest], t.items[i]
		i = largest
	}
}

// sorted returns the items in order. Nothing may be added afterwards.
func (t *top[T]) sorted() []T {
	slices.SortFunc(t.items, t.compare)
	return t.items
}

// growIfFull doubles the capacity of a full slice. append would grow a long one by quarters and
// leave four times its size as garbage.
func growIfFull[T any](s []T) []T {
	if len(s) < cap(s) {
		return s
	}
	return slices.Grow(s, len(s)+1)
}
