package dedup

import (
	"slices"

	"queend"
)

// Hash combines a partition with sum, the xxhash64 of a transaction id. Different ids may collide.
func Hash(p queend.PartitionID, sum uint64) uint64 {
	h := sum ^ uint64(p)*0x9e3779b97f4a7c15
	h = (h ^ h>>32) * 0xd6e8feb86659fd93
	return h ^ h>>32
}

// Table is a multimap from hashes to offsets. Entries are added to the current generation, which
// Seal closes, and are removed only by dropping a whole sealed generation. An entry takes about 20
// to 39 bytes. The zero value is an empty table. It is not safe for concurrent use.
type Table struct {
	current     uint64       // number of the generation that Add fills
	generations []generation // oldest first; empty ones are omitted

	// New entries are buffered until the buffer is full or a lookup needs them, because inserting
	// a batch costs a third as much (see prefetch).
	pendingHashes  [32]uint64
	pendingOffsets [32]queend.Offset
	pendingLen     int
}

type generation struct {
	number uint64
	dir    directory
}

// Add records that the id with this hash may be at off. It keeps existing entries with the same
// hash. Each entry causes at most one page to be moved, which takes tens of microseconds.
func (t *Table) Add(off queend.Offset, hash uint64) {
	t.pendingHashes[t.pendingLen], t.pendingOffsets[t.pendingLen] = hash, off
	if t.pendingLen++; t.pendingLen == len(t.pendingHashes) {
		t.flush()
	}
}

// flush inserts the pending entries into the current generation.
func (t *Table) flush() {
	if t.pendingLen == 0 {
		return
	}
	d, hashes := t.filling(), t.pendingHashes[:t.pendingLen]
	d.prefetch(hashes)
	for i, hash := range hashes {
		d.add(hash, t.pendingOffsets[i])
	}
	t.pendingLen = 0
}

// filling returns the directory of the current generation.
func (t *Table) filling() *directory {
	n := len(t.generations)
	if n == 0 || t.generations[n-1].number != t.current {
		next := generation{number: t.current}
		if n > 0 {
			next.dir.expect(t.generations[n-1].dir.entries)
		}
		t.generations = append(t.generations, next)
		n++
	}
	return &t.generations[n-1].dir
}

// Lookup calls yield with every offset added under this hash, newest generation
// first, until yield returns false. yield must not change the table.
func (t *Table) Lookup(hash uint64, yield func(off queend.Offset) bool) {
	t.flush()
	for i := len(t.generations) - 1; i >= 0; i-- {
		if !t.generations[i].dir.find(hash, yield) {
			return
		}
	}
}

// Prefetch is Index.Prefetch for Lookup.
func (t *Table) Prefetch(hashes []uint64) {
	for i := range t.generations {
		t.generations[i].dir.prefetch(hashes)
	}
}

// Seal closes the current generation and returns its number; later entries go into a new one. Its
// cost does not depend on the table's size.
func (t *Table) Seal() uint64 {
	t.flush()
	t.current++
	return t.current - 1
}

// Drop removes a sealed generation. It ignores a number that is not sealed or already dropped.
func (t *Table) Drop(gen uint64) {
	if gen < t.current {
		t.generations = slices.DeleteFunc(t.generations, func(g generation) bool { return g.number == gen })
	}
}

// Len returns the number of entries.
func (t *Table) Len() (n int) {
	for i := range t.generations {
		n += t.generations[i].dir.entries
	}
	return n + t.pendingLen
}

// Bytes returns the memory that the entries and their directories take.
func (t *Table) Bytes() (n int) {
	for i := range t.generations {
		n += t.generations[i].dir.bytes
	}
	return n
}
