package state

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"queend"
)

// PartitionTable holds all partitions by number, side by side in pages, and in
// a page those fields that have pointers: the garbage collector reads a million
// partitions from one end to the other instead of looking for each, and passes
// over the rest.
//
// A partition stays where it was put until nobody refers to its page any
// more. One that was deleted is in no answer of the table, but whoever has a
// pointer still sees it as it was: numbers, and with them slots, are never
// used again.
//
// Invariant: every page has a partition that lives.
type PartitionTable struct {
	pages map[uint64]*partitionPage // by number / pageSlots
	count int
	names nameStore
}

// pageSlots is as many as there are bits in a word. With what the allocator
// adds a page fills its 16 KiB well (a test looks).
const pageSlots = 64

type partitionPage struct {
	slots [pageSlots]Partition
	live  uint64 // a bit for every slot whose partition lives
	meta  [pageSlots]PartitionMeta
}

// Get returns a partition, nil when there is none of that number.
func (t *PartitionTable) Get(id queend.PartitionID) *Partition {
	page, slot := t.pages[uint64(id)/pageSlots], uint64(id)%pageSlots
	if page == nil || page.live&(1<<slot) == 0 {
		return nil
	}
	return &page.slots[slot]
}

// put takes in a partition under its number, which must be new, and returns
// where it is from now on.
func (t *PartitionTable) put(p Partition, meta PartitionMeta) *Partition {
	if t.pages == nil {
		t.pages = map[uint64]*partitionPage{}
	}
	at, slot := uint64(meta.ID)/pageSlots, uint64(meta.ID)%pageSlots
	page := t.pages[at]
	if page == nil {
		page = new(partitionPage)
		t.pages[at] = page
	}
	page.meta[slot] = meta
	p.Name, p.PartitionMeta = t.names.keep(p.Name), &page.meta[slot]
	page.live |= 1 << slot
	t.count++
	page.slots[slot] = p
	return &page.slots[slot]
}

// delete forgets a partition; nothing happens when there is none.
func (t *PartitionTable) delete(id queend.PartitionID) {
	if t.Get(id) == nil {
		return
	}
	at := uint64(id) / pageSlots
	page := t.pages[at]
	page.live &^= 1 << (uint64(id) % pageSlots)
	t.count--
	if page.live == 0 {
		delete(t.pages, at)
	}
}

// Len counts the partitions.
func (t *PartitionTable) Len() int { return t.count }

// All yields the partitions by rising number. The table may change meanwhile:
// what is there all along is met once, what goes before its turn is not met,
// and what comes may be.
func (t *PartitionTable) All() iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		for _, at := range slices.Sorted(maps.Keys(t.pages)) {
			page := t.pages[at]
			if page == nil {
				continue
			}
			for slot := range page.slots {
				if page.live&(1<<slot) != 0 && !yield(&page.slots[slot]) {
					return
				}
			}
		}
	}
}

// nameStore keeps short strings in shared pieces of memory. A piece goes when
// none of its strings is in use any more.
type nameStore struct{ piece strings.Builder }

// namePiece is the size of a piece, in bytes.
const namePiece = 1 << 10

// keep returns a copy of s.
func (n *nameStore) keep(s string) string {
	if len(s) > n.piece.Cap()-n.piece.Len() {
		if len(s) > namePiece/8 {
			return strings.Clone(s)
		}
		n.piece.Reset()
		n.piece.Grow(namePiece)
	}
	from := n.piece.Len()
	n.piece.WriteString(s)
	return n.piece.String()[from:]
}
