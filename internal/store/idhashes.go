package store

import (
	"slices"

	"queend"
	"queend/segment"
)

// idHashes says where in a run an id may be. It has an entry for each message, in rising
// order:
//
//	| upper half of the hash of the id u32 | offset less the run's first u32 |
type idHashes []uint64

const HashHalf = 32 // bits

// hashesSize is the bytes of memory for the hashes of n ids.
func hashesSize(n int) int { return 64 + 8*n }

// hashEntry is the entry of the message at place i of a run.
func hashEntry(hash uint64, i uint32) uint64 { return hash>>HashHalf<<HashHalf | uint64(i) }

// each calls yield with the offsets that may carry a hash, in rising order.
func (h idHashes) each(first queend.Offset, hash uint64, yield func(queend.Offset) bool) {
	i, _ := slices.BinarySearch(h, hashEntry(hash, 0))
	for ; i < len(h) && h[i]>>HashHalf == hash>>HashHalf; i++ {
		if !yield(first + queend.Offset(uint32(h[i]))) {
			return
		}
	}
}

// hashStep bounds the ids that are in memory at once while hashes are made.
const hashStep = 16 << 10

// readHashes makes the hashes of a run.
func readHashes(r *segment.Reader, e segment.Entry) (idHashes, error) {
	h := make(idHashes, 0, e.Last-e.First+1)
	var txn []byte
	for from := e.First; from <= e.Last; {
		ids, err := r.IDsRange(e, from, min(from+hashStep-1, e.Last))
		if err != nil {
			return nil, err
		}
		// What comes with the first block from before was there already.
		for i := int(from - ids.Offset(0)); i < ids.Len(); i++ {
			txn = ids.AppendTxnID(txn[:0], i)
			h = append(h, hashEntry(segment.Hash(txn), uint32(ids.Offset(i)-e.First)))
		}
		from = ids.Offset(ids.Len()-1) + 1
	}
	return h.sorted(), nil
}

// sorted returns the entries in order; h must be in order of offset, and is used up.
// Pushes wait for this, and a radix sort takes a fraction of the time of comparing.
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
