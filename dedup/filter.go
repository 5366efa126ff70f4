package dedup

import (
	"math"
	"math/bits"
)

// filter is a blocked Bloom filter. All bits of a key are in one block, so a lookup costs one cache
// miss. Blocks are in key order, so adding sorted keys writes memory sequentially. A filter
// without blocks rules out nothing.
type filter struct {
	blocks []block
	probes int
}

// block is one cache line.
type block [8]uint64

const (
	blockBytes = 64
	probeBits  = 9 // select one of the 512 bits of a block
	maxProbes  = 64 / probeBits
)

// newFilter returns a filter of at most maxBytes for n keys.
func newFilter(n, maxBytes int) *filter {
	// Keep only the four leading bits of the size, so that it can be halved down to a few blocks.
	size := max(maxBytes, 0) / blockBytes
	cut := max(bits.Len(uint(size))-4, 0)
	size = size >> cut << cut
	// Half a probe per bit is a little below the optimum, which suits a filter that may be halved.
	probes := size * blockBytes * 8 / max(n, 1) / 2
	return &filter{make([]block, size), min(max(probes, 1), maxProbes)}
}

func (f *filter) bytes() int { return len(f.blocks) * blockBytes }

// probeSource returns the bits that select a key's bits in its block. They must not follow from
// the top of the key, which selects the block.
func probeSource(key uint64) uint64 {
	hi, lo := bits.Mul64(key, 0x9e3779b97f4a7c15)
	return lo ^ hi<<32
}

// set sets the bit that the lowest probeBits of h select.
func (b *block) set(h uint64) { b[h>>6&7] |= 1 << (h & 63) }

// bit returns the bit that set sets.
func (b *block) bit(h uint64) uint64 { return b[h>>6&7] >> (h & 63) & 1 }

func (f *filter) add(entries []entry) {
	if len(f.blocks) == 0 {
		return
	}
	for _, e := range entries {
		b, h := &f.blocks[scale(e.key, len(f.blocks))], probeSource(e.key)
		for range f.probes {
			b.set(h)
			h >>= probeBits
		}
	}
}

// mayHold first tests three bits together. That rules out nearly all new keys, so the processor
// predicts the branch and overlaps the cache misses of several filters.
func (f *filter) mayHold(key uint64) bool {
	if len(f.blocks) == 0 {
		return true
	}
	b, h := &f.blocks[scale(key, len(f.blocks))], probeSource(key)
	if f.probes >= 3 && b.bit(h)&b.bit(h>>probeBits)&b.bit(h>>(2*probeBits)) == 0 {
		return false
	}
	all := uint64(1)
	for range f.probes {
		all &= b.bit(h)
		h >>= probeBits
	}
	return all != 0
}

// overfull reports whether n keys have set well over half of the bits.
func (f *filter) overfull(n int) bool { return n*max(f.probes, 1) > 8*f.bytes() }

// halved returns a filter of half the size that holds the same keys. An odd number of blocks
// cannot be paired, and gives an empty filter.
func (f *filter) halved() *filter {
	if len(f.blocks)%2 == 1 {
		return &filter{}
	}
	half := &filter{make([]block, len(f.blocks)/2), f.probes}
	for i := range f.blocks {
		for word, set := range f.blocks[i] {
			half.blocks[i/2][word] |= set
		}
	}
	return half
}

// falsePositives estimates the share of other keys that pass a filter of n keys and some bytes.
func falsePositives(n, bytes, probes int) float64 {
	k := float64(probes)
	return math.Pow(1-math.Exp(-k*float64(n)/float64(8*bytes)), k)
}
