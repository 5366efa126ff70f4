package segment

import (
	"bytes"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"queend"
)

// Hash returns the xxhash64 of a transaction id, as used by the Bloom filters.
func Hash(txnID []byte) uint64 { return xxhash.Sum64(txnID) }

const (
	filterBitsPerID = 10
	filterProbes    = 7 // best for 10 bits: 0.8 % false positives
)

// filterSize returns the bytes of a filter for n ids.
func filterSize(n uint64) uint64 { return (n*filterBitsPerID + 7) / 8 }

// probe maps h to one of m bits and returns the hash for the next probe. The high bits of h select
// the bit, and multiplying by an odd number mixes the low bits into them. Adding a step instead is
// no cheaper and triples the false positives in the 16-bit filter of a single message.
func probe(h, m uint64) (bit, next uint64) {
	bit, _ = bits.Mul64(h, m)
	return bit, h * 0x9e3779b97f4a7c15
}

// appendFilter appends the filter of the hashes to dst.
func appendFilter(dst []byte, hashes []uint64) []byte {
	at := len(dst)
	dst = append(dst, make([]byte, filterSize(uint64(len(hashes))))...)
	field := dst[at:]
	m := uint64(len(field)) * 8
	for _, h := range hashes {
		for range filterProbes {
			var bit uint64
			bit, h = probe(h, m)
			field[bit/8] |= 1 << (bit % 8)
		}
	}
	return dst
}

// Filter is a run's Bloom filter of transaction ids, with the bounds of its ids, offsets and
// times. It is immutable.
type Filter struct {
	FirstTime, LastTime int64 // earliest and latest time, microseconds
	First, Last         queend.Offset
	IDs                 Range

	low, high []byte // bounds of the ids; high may be truncated
	field     []byte
}

// MayHold reports false only if no message of the run has this transaction id. hash is
// Hash(txnID). The false positive rate is about 1%.
func (f *Filter) MayHold(txnID []byte, hash uint64) bool {
	if bytes.Compare(txnID, f.low) < 0 {
		return false
	}
	if bytes.Compare(txnID[:min(len(txnID), len(f.high))], f.high) > 0 {
		return false
	}
	return mayHold(f.field, hash)
}

// blindProbes is the number of probes made before the first branch. Half of the bits are set, so a
// branch per probe would often be mispredicted and stall on memory. That four bits are not all set
// is predictable, so the CPU can start on the next filter meanwhile.
const blindProbes = 4

// mayHold reports whether all bits of the hash are set in a filter.
func mayHold(field []byte, hash uint64) bool {
	all := byte(1)
	for i := range filterProbes {
		if i == blindProbes && all == 0 {
			return false
		}
		var bit uint64
		bit, hash = probe(hash, uint64(len(field))*8)
		all &= field[bit/8] >> (bit % 8)
	}
	return all != 0
}

// Size returns the filter's memory use in bytes.
func (f *Filter) Size() int { return 128 + cap(f.low) + cap(f.high) + cap(f.field) }

// idBounds are the smallest and largest transaction id of a run, in byte order.
type idBounds struct {
	low, high []byte
	set       bool
}

func (b *idBounds) reset() { b.low, b.high, b.set = b.low[:0], b.high[:0], false }

func (b *idBounds) add(txn []byte) {
	if !b.set || bytes.Compare(txn, b.low) < 0 {
		b.low = append(b.low[:0], txn...)
	}
	if !b.set || bytes.Compare(txn, b.high) > 0 {
		b.high = append(b.high[:0], txn...)
	}
	b.set = true
}

// cut truncates the bounds for storage and returns the length of their common prefix. It keeps 24
// bytes, which cover a UUIDv7's timestamp, or 16 past the common prefix, up to 64. A truncated
// lower bound is still valid; an upper bound is compared only over its own length.
func (b *idBounds) cut() (low, high []byte, shared int) {
	for shared < len(b.low) && shared < len(b.high) && b.low[shared] == b.high[shared] {
		shared++
	}
	keep := 24
	if !bytes.Equal(b.low, b.high) {
		keep = min(max(shared+16, 24), 64)
	}
	low, high = b.low[:min(len(b.low), keep)], b.high[:min(len(b.high), keep)]
	return low, high, min(shared, len(low), len(high))
}
