package dedup

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
)

// sorter sorts entries by key. Keys are uniform, so a bucket sort is several times faster than
// comparing. The zero value is ready for use.
type sorter struct {
	next   []int32 // for each bucket, where its next entry goes
	sorted []entry
}

// crowdedBucket is the size of a bucket from which an insertion sort would be slow.
const crowdedBucket = 32

// sort returns a sorted copy of entries, which is valid until the next call.
func (s *sorter) sort(entries []entry) []entry {
	if largest := s.distribute(entries, 2*len(entries)); largest >= crowdedBucket {
		slices.SortFunc(s.sorted, func(x, y entry) int { return cmp.Compare(x.key, y.key) })
		return s.sorted
	}
	sorted := s.sorted
	for i, e := range sorted {
		for ; i > 0 && sorted[i-1].key > e.key; i-- {
			sorted[i], sorted[i-1] = sorted[i-1], e
		}
	}
	return sorted
}

// distribute copies entries to s.sorted in the order of their buckets, and returns the size of the
// largest. It leaves the end of each bucket in s.next.
func (s *sorter) distribute(entries []entry, buckets int) (largest int32) {
	low, high := uint64(math.MaxUint64), uint64(0)
	for _, e := range entries {
		low, high = min(low, e.key), max(high, e.key)
	}
	// stretch spreads the keys over at least half of the buckets.
	n, stretch := len(entries), uint64(1)<<bits.LeadingZeros64(high-low)
	next, sorted := slices.Grow(s.next[:0], buckets)[:buckets], slices.Grow(s.sorted[:0], n)[:n]
	clear(next)
	for _, e := range entries {
		next[scale((e.key-low)*stretch, len(next))]++
	}
	var sum int32
	for bucket, size := range next {
		next[bucket], sum, largest = sum, sum+size, max(largest, size)
	}
	for _, e := range entries {
		at := &next[scale((e.key-low)*stretch, len(next))]
		sorted[*at] = e
		*at++
	}
	s.next, s.sorted = next, sorted
	return largest
}

// pieceEntries is about how many entries can be sorted within the processor's cache.
const pieceEntries = 4096

// sortInPieces passes entries to emit in key order, a piece at a time.
func sortInPieces(entries []entry, emit func([]entry) error) error {
	var pieces, order sorter
	pieces.distribute(entries, len(entries)/pieceEntries+1)
	var from int32
	for _, to := range pieces.next {
		if err := emit(order.sort(pieces.sorted[from:to])); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// scale maps a key to one of n buckets. A higher key never gets a lower bucket.
func scale(key uint64, n int) int {
	bucket, _ := bits.Mul64(key, uint64(n))
	return int(bucket)
}
