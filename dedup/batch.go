package dedup

import (
	"iter"
	"math"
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

// take empties the batch, and returns its entries with scrambled hashes. They are valid until Add.
func (b *Batch) take(scramble func(uint64) uint64) []entry {
	entries := b.entries
	for i := range entries {
		entries[i].key = scramble(entries[i].key)
	}
	b.entries = entries[:0]
	return entries
}
