package segment

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// Range bounds the transaction ids of a run in 16 bytes of memory. It knows ids
// that begin like a UUID only, by the first 8 bytes of the UUID: clients that
// mint UUIDv7 bring ids that lie above those of every run but the newest, and
// need ask nothing more of them. The zero Range bounds nothing.
type Range struct{ Low, High uint64 }

// placeText is the characters of a UUID's text that stand for its first 8 bytes.
const placeText = 8 + 1 + 4 + 1 + 4

// Place is where an id lies in ranges; ok is false for one that lies nowhere, since
// it does not begin like the text of a UUID in lower case.
func Place(txnID []byte) (place uint64, ok bool) {
	if len(txnID) < placeText || txnID[8] != '-' || txnID[13] != '-' {
		return 0, false
	}
	front, bad0 := packDigits(binary.LittleEndian.Uint64(txnID))
	back, bad1 := packDigits(aroundDash(txnID[9:]))
	return bits.ReverseBytes64(front | back<<32), bad0|bad1 == 0
}

// Excludes reports whether no message of the run has an id at this place.
func (r Range) Excludes(place uint64) bool { return r != Range{} && (place < r.Low || place > r.High) }

// rangeOf makes a range of the bounds in a descriptor. They are ordered as
// texts, and texts that begin like UUIDs are ordered like these first bytes;
// whatever lies between them in the run does not matter.
func rangeOf(low, high []byte) Range {
	l, ok := Place(low)
	h, also := Place(high)
	if !ok || !also {
		return Range{}
	}
	return Range{l, h}
}

// Range bounds those of the ids that have a place; it is zero when none has.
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
