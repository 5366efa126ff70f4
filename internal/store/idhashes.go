package store

import (
	"slices"

	"queend"
	"queend/segment"
)

// idHashes finds the offsets in a run at which an id may be. It is sorted, and has one entry for
// each message:
//
//	| upper half of the hash of the id u32 | index of the message in the run u32 |
type idHashes []uint64

const HashHalf = 32 // bits

// hashesSize returns the memory that the hashes of n ids take.
func hashesSize(n int) int { return 64 + 8*n }

// hashEntry returns the entry of the i-th message of a run.
func hashEntry(hash uint64, i uint32) uint64 { return hash>>HashHalf<<HashHalf | uint64(i) }

// each yields the offsets whose ids may have a hash, in ascending order.
func (h idHashes) each(first queend.Offset, hash uint64, yield func(queend.Offset) bool) {
	i, _ := slices.BinarySearch(h, hashEntry(hash, 0))
	for ; i < len(h) && h[i]>>HashHalf == hash>>HashHalf; i++ {
		if !yield(first + queend.Offset(uint32(h[i]))) {
			return
		}
	}
}

// hashStep is how many ids readHashes holds in memory at once.
const hashStep = 16 << 10

// readHashes computes the hashes of a run from its ids.
func readHashes(r *segment.Reader, e segment.Entry) (idHashes, error) {
	h := make(idHashes, 0, e.Last-e.First+1)
	var txn []byte
	for from := e.First; from <= e.Last; {
		ids, err := r.IDsRange(e, from, min(from+hashStep-1, e.Last))
		if err != nil {
			return nil, err
		}
		// A read begins at a block boundary, so skip the ids that the last read covered.
		for i := int(from - ids.Offset(0)); i < ids.Len(); i++ {
			txn = ids.AppendTxnID(txn[:0], i)
			h = append(h, hashEntry(segment.Hash(txn), uint32(ids.Offset(i)-e.First)))
		}
		from = ids.Offset(ids.Len()-1) + 1
	}
	return h.sorted(), nil
}

// sorted returns the entries sorted, and overwrites h, which must be in offset order. It is a
// radix sort, because pushes wait for it and comparing takes several times as long.
func (h idHashes) sorted() idHashes {
	to := make(idHashes, len(h))
	for shift := HashHalf; shift < 64; shift += 8 {
		var next [256]int // where the next entry with each digit goes
		for _, entry := range h {
			next[byte(entry>>shift)]++
		}
		sum := 0
		for digit, n := range next {
			next[digit], sum = sum, sum+n
		}
		for _, entry := range h {
			digit := byte(entry >> shift)
			to[next[digit]] = entry
			next[digit]++
		}
		h, to = to, h
	}
	return h
}
