package dedup

import (
	"math/bits"

	"queend"
)

// page is a hash table that never loses entries. Its slots form groups, which are probed linearly
// from the low bits of the hash. Most lookups are for a new id and read only the tags, which are
// small enough to stay in the processor's cache.
type page struct {
	groups  []group
	entries []tableEntry // in the order of their arrival; the capacity is fixed
	depth   uint8
	older   *page // full overflow pages with the same prefix
}

// group is some slots, which are used from the first on.
type group struct {
	tags  uint64             // a byte for each slot: its tag, or 0 if it is free
	entry [groupSlots]uint16 // indexes into page.entries
}

type tableEntry struct {
	hash uint64
	off  queend.Offset
}

const (
	groupSlots = 8
	groupLoad  = 7 // entries for each group of a full page

	// The sizes of the structs.
	pageBytes       = 64
	groupBytes      = 24
	tableEntryBytes = 16

	lowBits  = 0x0101010101010101 // of each byte
	highBits = lowBits << 7
)

// tag returns a byte that has its high bit set, and seven bits of the hash that select neither the
// page nor the group.
func tag(hash uint64) uint64 { return hash>>16&0x7f | 0x80 }

// free returns the high bits of the free slots' tags.
func (g *group) free() uint64 { return ^g.tags & highBits }

// matches returns the high bits of the tags that equal t, and rarely those of other used slots.
func (g *group) matches(t uint64) uint64 {
	differ := g.tags ^ t*lowBits
	return (differ - lowBits) &^ differ & highBits
}

// firstSlot returns the first slot of a result of free or matches.
func firstSlot(set uint64) int { return bits.TrailingZeros64(set) / 8 }

// newPage returns an empty page. groups must be a power of two.
func newPage(groups int, depth uint8) *page {
	return &page{groups: make([]group, groups), entries: make([]tableEntry, 0, groups*groupLoad), depth: depth}
}

func (p *page) bytes() int {
	return pageBytes + len(p.groups)*groupBytes + cap(p.entries)*tableEntryBytes
}

func (p *page) full() bool { return len(p.entries) == cap(p.entries) }

// group returns the group that the low bits of i select.
func (p *page) group(i uint64) *group { return &p.groups[i&uint64(len(p.groups)-1)] }

// put adds an entry to a page that is not full.
func (p *page) put(e tableEntry) {
	for i := e.hash; ; i++ {
		if g := p.group(i); g.free() != 0 {
			slot := firstSlot(g.free())
			g.tags |= tag(e.hash) << (8 * slot)
			g.entry[slot] = uint16(len(p.entries))
			p.entries = append(p.entries, e)
			return
		}
	}
}

// find yields the offsets under a hash, and reports whether yield wants more.
func (p *page) find(hash uint64, yield func(queend.Offset) bool) bool {
	for i := hash; ; i++ {
		g := p.group(i)
		for set := g.matches(tag(hash)); set != 0; set &= set - 1 {
			if e := p.entries[g.entry[firstSlot(set)]]; e.hash == hash && !yield(e.off) {
				return false
			}
		}
		if g.free() != 0 {
			return true
		}
	}
}

// move adds every entry to the page that to returns for it.
func (p *page) move(to func(hash uint64) *page) {
	for _, e := range p.entries {
		to(e.hash).put(e)
	}
}
