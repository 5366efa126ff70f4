package dedup

import (
	"cmp"
	"iter"
	"math"
	"math/bits"
	"slices"

	"queend"
)

// Candidate is the lower half of an offset, which is all that an Index stores.
type Candidate uint32

// In yields the offsets in [lo, hi] that the candidate stands for. There is more than one only if
// the range has over four billion offsets.
func (c Candidate) In(lo, hi queend.Offset) iter.Seq[queend.Offset] {
	return func(yield func(queend.Offset) bool) {
		for off := lo + queend.Offset(uint32(c)-uint32(lo)); lo <= off && off <= hi; off += 1 << 32 {
			if !yield(off) {
				return
			}
		}
	}
}

// entry is one stored id.
type entry struct {
	key     uint64
	offset  Candidate
	expires uint32 // in seconds since 1970, rounded up
}

// seconds rounds microseconds since 1970 down to what an entry can hold. An entry that expires at
// the highest value, in 2106, is therefore kept for ever.
func seconds(microseconds int64) uint32 {
	return uint32(min(max(microseconds/1e6, 0), math.MaxUint32))
}

// Batch collects entries for Index.Add, at 16 bytes each. The zero value is empty.
type Batch struct{ entries []entry }

// Add records that the id with this hash is at off, and must be found until expires, in
// microseconds since 1970.
func (b *Batch) Add(hash uint64, off queend.Offset, expires int64) {
	b.entries = append(b.entries, entry{hash, Candidate(off), seconds(expires + 1e6)})
}

// Grow makes room for n more entries.
func (b *Batch) Grow(n int) { b.entries = slices.Grow(b.entries, n) }

// Len returns the number of entries.
func (b *Batch) Len() int { return len(b.entries) }

// take empties the batch, and returns its entries sorted by their scrambled hashes. These are
// uniform, so a bucket sort is several times faster than comparing.
func (b *Batch) take(scramble func(uint64) uint64) []entry {
	next := make([]int32, len(b.entries)/2+1) // for each bucket, where its next entry goes
	for i := range b.entries {
		e := &b.entries[i]
		e.key = scramble(e.key)
		next[scale(e.key, len(next))]++
	}
	var sum int32
	for bucket, n := range next {
		next[bucket], sum = sum, sum+n
	}
	sorted := make([]entry, len(b.entries))
	for _, e := range b.entries {
		at := &next[scale(e.key, len(next))]
		sorted[*at] = e
		*at++
	}
	var from int32
	for _, to := range next {
		if to-from > 1 {
			slices.SortFunc(sorted[from:to], func(x, y entry) int { return cmp.Compare(x.key, y.key) })
		}
		from = to
	}
	b.entries = b.entries[:0]
	return sorted
}

// scale maps a key to one of n buckets. A higher key never gets a lower bucket.
func scale(key uint64, n int) int {
	bucket, _ := bits.Mul64(key, uint64(n))
	return int(bucket)
}
