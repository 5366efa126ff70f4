// Package dedup remembers which transaction ids were seen. It knows neither the
// clock nor the ids: it maps a hash to the offsets that may carry the id, and
// the caller compares the id that is stored there.
package dedup

import (
	"slices"

	"queend"
)

// Hash is the hash of a transaction id within a partition; sum is the xxhash64
// of the id. It is no proof: two ids may share it.
func Hash(p queend.PartitionID, sum uint64) uint64 {
	h := sum ^ uint64(p)*0x9e3779b97f4a7c15
	h = (h ^ h>>32) * 0xd6e8feb86659fd93
	return h ^ h>>32
}

// Table maps hashes to offsets, in generations: entries go into the current
// one, and a sealed one is forgotten whole. It holds about 18 to 37 bytes per
// entry. The zero value is an empty table; it is not safe for concurrent use.
type Table struct {
	current     uint64       // number of the generation that Add fills
	generations []generation // oldest first; one without entries is absent

	// The newest entries wait here until they are many or asked for: some tens at a time
	// cost a third of what they do one by one (see prefetch).
	waiting [32]slot
	waits   int // how many
}

type generation struct {
	number uint64
	dir    directory
}

// Add notes that the id with this hash may stand at an offset. It never replaces an
// entry: equal hashes are kept side by side. For each entry at most those of one page are
// moved, which takes some tens of microseconds.
func (t *Table) Add(off queend.Offset, hash uint64) {
	t.waiting[t.waits] = slot{hash, off}
	if t.waits++; t.waits == len(t.waiting) {
		t.settle()
	}
}

// settle puts the entries that wait into the current generation.
func (t *Table) settle() {
	if t.waits == 0 {
		return
	}
	d, entries := t.filling(), t.waiting[:t.waits]
	d.prefetch(entries)
	for _, e := range entries {
		d.add(e.hash, e.off)
	}
	t.waits = 0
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
	t.settle()
	for i := len(t.generations) - 1; i >= 0; i-- {
		if !t.generations[i].dir.find(hash, yield) {
			return
		}
	}
}

// Seal closes the current generation and returns its number; the next Add goes
// into another one. It takes no time, whatever the size.
func (t *Table) Seal() uint64 {
	t.settle()
	t.current++
	return t.current - 1
}

// Drop forgets a sealed generation with all its entries. It does nothing for a
// number that Seal has not returned, or that was dropped before.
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
	return n + t.waits
}

// Bytes returns the memory that the entries and their directories take.
func (t *Table) Bytes() (n int) {
	for i := range t.generations {
		n += t.generations[i].dir.bytes
	}
	return n
}
