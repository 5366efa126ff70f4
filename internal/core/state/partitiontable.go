package state

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"queend"
)

// PartitionTable holds all partitions by number, in pages. A page keeps the fields with pointers
// together, so the garbage collector scans a million partitions sequentially and skips the rest.
//
// A partition never moves, and slots are never reused. A pointer to a deleted partition therefore
// stays valid, although the table no longer returns it. A page is dropped with its last partition.
type PartitionTable struct {
	pages map[uint64]*partitionPage // by number / pageSlots
	count int
	// near has the pages below nearPages again, and spares most lookups the hashing and the cache misses of the map.
	near  []*partitionPage
	names nameStore
}

// pageSlots is the number of bits in partitionPage.live. A page then nearly fills an allocation of
// 16 KiB, which a test checks.
const pageSlots = 64

type partitionPage struct {
	slots [pageSlots]Partition
	live  uint64 // one bit for each slot in use
	meta  [pageSlots]PartitionMeta
}

// nearPages bounds PartitionTable.near to 512 KiB, which is four million partitions.
const nearPages = 1 << 16

func (t *PartitionTable) page(at uint64) *partitionPage {
	if at < uint64(len(t.near)) {
		return t.near[at]
	}
	return t.pages[at]
}

func (t *PartitionTable) setNear(at uint64, page *partitionPage) {
	if at < nearPages {
		t.near = append(t.near, make([]*partitionPage, max(int(at)+1-len(t.near), 0))...)
		t.near[at] = page
	}
}

// Get returns the partition with a number, or nil.
func (t *PartitionTable) Get(id queend.PartitionID) *Partition {
	page, slot := t.page(uint64(id)/pageSlots), uint64(id)%pageSlots
	if page == nil || page.live&(1<<slot) == 0 {
		return nil
	}
	return &page.slots[slot]
}

// AppendAll appends the existing partitions among some numbers. Neighbours usually share a page,
// which it then looks up only once.
func (t *PartitionTable) AppendAll(parts []*Partition, ids []queend.PartitionID) []*Partition {
	var page *partitionPage
	for i, id := range ids {
		if i == 0 || id/pageSlots != ids[i-1]/pageSlots {
			page = t.page(uint64(id) / pageSlots)
		}
		if slot := uint64(id) % pageSlots; page != nil && page.live&(1<<slot) != 0 {
			parts = append(parts, &page.slots[slot])
		}
	}
	return parts
}

// put stores a partition under its number, which must be new, and returns the stored copy.
func (t *PartitionTable) put(p Partition, meta PartitionMeta) *Partition {
	if t.pages == nil {
		t.pages = map[uint64]*partitionPage{}
	}
	at, slot := uint64(meta.ID)/pageSlots, uint64(meta.ID)%pageSlots
	page := t.pages[at]
	if page == nil {
		page = new(partitionPage)
		t.pages[at] = page
		t.setNear(at, page)
	}
	page.meta[slot] = meta
	p.Name, p.PartitionMeta = t.names.keep(p.Name), &page.meta[slot]
	page.live |= 1 << slot
	t.count++
	page.slots[slot] = p
	return &page.slots[slot]
}

// delete removes a partition, if it exists.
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
		t.setNear(at, nil)
	}
}

// Len counts the partitions.
func (t *PartitionTable) Len() int { return t.count }

// All yields the partitions in the order of their numbers. The table may change meanwhile. A
// partition that is removed before its turn is not yielded, and one that is added may be.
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

// nameStore packs short strings into shared blocks, to save an allocation for each. A block is
// freed when none of its strings is in use.
type nameStore struct{ piece strings.Builder }

// namePiece is the size of a block, in bytes.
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
