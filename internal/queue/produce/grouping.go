package produce

import (
	"hash/maphash"
	"math/bits"
)

// This file groups the items of a large request by key, with little garbage.

// FirstEqual returns, for each of n elements, the index of the first one with the same key. It
// takes 12 to 20 bytes per element, where a map would take 150.
func FirstEqual[K comparable](n int, key func(i int) K) []int32 {
	seed, firsts := maphash.MakeSeed(), make([]int32, n)
	same := 0
	for same < n && key(same) == key(0) {
		same++
	}
	if same == n {
		return firsts
	}
	slots := make([]int32, 2<<bits.Len(uint(n))) // 1 + an index; 0: free
	for i := range n {
		k := key(i)
		at := maphash.Comparable(seed, k) & uint64(len(slots)-1)
		for slots[at] != 0 && key(int(slots[at]-1)) != k {
			at = (at + 1) & uint64(len(slots)-1)
		}
		if slots[at] == 0 {
			slots[at] = int32(i + 1)
		}
		firsts[i] = slots[at] - 1
	}
	return firsts
}

// Grouped lists the indexes of elements so that those with the same key are adjacent.
// Groups are in the order of their first elements, and keep the order of their elements.
type Grouped struct {
	Order []int32
	Ends  []int32 // where each group ends in Order
}

func GroupBy[K comparable](n int, key func(i int) K) Grouped {
	of, groups := FirstEqual(n, key), int32(0) // of[i] becomes the group number of element i
	for i, first := range of {
		if int(first) == i {
			of[i] = groups
			groups++
		} else {
			of[i] = of[first]
		}
	}
	g := Grouped{Order: make([]int32, n), Ends: make([]int32, groups)}
	for _, group := range of {
		g.Ends[group]++
	}
	begin := int32(0)
	for group, size := range g.Ends {
		g.Ends[group], begin = begin, begin+size
	}
	for i, group := range of {
		g.Order[g.Ends[group]] = int32(i)
		g.Ends[group]++
	}
	return g
}

// Take removes groups from the front, and returns their elements and total weight. It takes at
// least one group, and otherwise stays within maxGroups and the weight limit.
func (g *Grouped) Take(maxGroups, limit int, weight func(i int32) int) (part []int32, sum int) {
	begin := int(g.Ends[len(g.Ends)-1]) - len(g.Order) // elements already taken
	taken, n := 0, 0
	for ; n < min(maxGroups, len(g.Ends)); n++ {
		end, more := int(g.Ends[n])-begin, 0
		for _, i := range g.Order[taken:end] {
			more += weight(i)
		}
		if n > 0 && sum+more > limit {
			break
		}
		taken, sum = end, sum+more
	}
	part, g.Order, g.Ends = g.Order[:taken], g.Order[taken:], g.Ends[n:]
	return part, sum
}
