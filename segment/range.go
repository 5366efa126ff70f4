package segment

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// Range bounds the sort keys (see [Place]) of a run's transaction ids. A new UUIDv7 sorts above
// the ids of all but the newest runs, so deduplication can skip the others without loading their
// filters. The zero Range excludes nothing.
type Range struct{ Low, High uint64 }

// sortKeyChars is the number of characters that encode a UUID's first 8 bytes.
const sortKeyChars = 8 + 1 + 4 + 1 + 4

// Place returns the sort key of a transaction id: the first 8 bytes of the UUID. ok is false if
// the id does not start like a lower-case UUID.
func Place(txnID []byte) (place uint64, ok bool) {
	if len(txnID) < sortKeyChars || txnID[8] != '-' || txnID[13] != '-' {
		return 0, false
	}
	front, bad0 := packDigits(binary.LittleEndian.Uint64(txnID))
	back, bad1 := packDigits(aroundDash(txnID[9:]))
	return bits.ReverseBytes64(front | back<<32), bad0|bad1 == 0
}

// Excludes reports whether the sort key is outside the range, so that the run cannot hold the id.
func (r Range) Excludes(place uint64) bool { return r != Range{} && (place < r.Low || place > r.High) }

// rangeOf converts a descriptor's id bounds to a Range. Ids that start like UUIDs sort the same by
// text as by sort key, so ids of other forms between the bounds do not matter.
func rangeOf(low, high []byte) Range {
	l, ok := Place(low)
	h, also := Place(high)
	if !ok || !also {
		return Range{}
	}
	return Range{l, h}
}

// Range returns the bounds of the ids that have a sort key, or the zero Range if none has.
func (d *IDs) Range() Range {
	r := Range{Low: math.MaxUint64}
	var txn []byte
	for i := range d.Len() {
		txn = d.AppendTxnID(txn[:0], i)
		if place, ok := Place(txn); ok {
			r = Range{min(r.Low, place), max(r.High, place)}
		}
	}
	if r.High == 0 {
		return Range{}
	}
	return r
}
