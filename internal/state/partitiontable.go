package state

import (
	"iter"
	"strings"
	"weak"

	"queend"
)

// PartitionTable holds all partitions by number. A partition in use is an object. A dormant one is packed into a
// record of some 70 bytes without pointers (see packing.go). That is only a representation: it is not logged, and
// members of a cluster need not agree on it.
//
// There are three ways to read a partition, which differ only if it is packed:
//
//	Get    unpacks it. The pointer stays current for as long as it is kept, also after a deletion.
//	Peek   returns a copy. It may be kept, but shows no later change, and its runs may then be gone.
//	Views  is Peek without allocations. Each copy is overwritten by the next.
//
// Reads change caches, so they need the state lock too.
type PartitionTable struct {
	pages     map[queend.PartitionID]*partitionPage // by their first numbers
	order     idSet                                 // the keys of pages
	cache     [cachedPages]*partitionPage           // spares most lookups the hashing of the map
	count     int
	queues    map[queend.QueueID]*Queue // State.Queues
	lastQueue *Queue                    // the last result of queue, or nil
	malformed error                     // about a record from a checkpoint
	packer
}

const cachedPages = 4096

// partitionPage holds the partitions with PageSize consecutive numbers. It is dropped with the last of them.
type partitionPage struct {
	first   queend.PartitionID
	objects *pageObjects // nil if all partitions have been packed for a while

	// These masks have a bit for each partition.
	live       uint64
	packed     uint64
	fragmented uint64 // packed, with at least FragmentedRuns
	attached   uint64 // packed, with dead letters or attachments, so a checkpoint cannot copy its record

	records recordBlock
}

// pageObjects are the partitions of a page that exist as objects.
type pageObjects struct {
	unpacked [PageSize]*Partition
	// former has the objects of packed partitions for as long as anyone keeps them. Get returns the same object again,
	// so that a request need not care what was packed while it waited for the lock.
	former [PageSize]weak.Pointer[Partition]

	packAt, pruneAt int64 // when to examine unpacked and former again
	pruneInterval   int64
	recent          bool // the page is in packer.recent
}

// pageOf returns the page of a partition with its bit, or nil if the partition does not exist.
func (t *PartitionTable) pageOf(id queend.PartitionID) (*partitionPage, uint64) {
	first, bit := PageOf(id)
	page := t.page(first)
	if page == nil || page.live&bit == 0 {
		return nil, 0
	}
	return page, bit
}

func (t *PartitionTable) page(first queend.PartitionID) *partitionPage {
	cached := t.cached(first)
	if *cached == nil || (*cached).first != first {
		*cached = t.pages[first]
	}
	return *cached
}

func (t *PartitionTable) cached(first queend.PartitionID) **partitionPage {
	return &t.cache[first/PageSize%cachedPages]
}

func (t *PartitionTable) queue(id queend.QueueID) *Queue {
	if t.lastQueue == nil || t.lastQueue.ID != id {
		t.lastQueue = t.queues[id]
	}
	return t.lastQueue
}

// Len counts the partitions.
func (t *PartitionTable) Len() int { return t.count }

// Has reports whether a partition exists.
func (t *PartitionTable) Has(id queend.PartitionID) bool {
	page, _ := t.pageOf(id)
	return page != nil
}

// Get returns the partition with a number, or nil.
func (t *PartitionTable) Get(id queend.PartitionID) *Partition {
	page, bit := t.pageOf(id)
	switch {
	case page == nil:
		return nil
	case page.packed&bit != 0:
		return t.unpack(page, id)
	}
	return page.objects.unpacked[id%PageSize]
}

// GetAll is Get for the existing partitions among some numbers.
func (t *PartitionTable) GetAll(ids []queend.PartitionID) []*Partition { return existing(ids, t.Get) }

// Peek is Get, but returns a copy of a packed partition.
func (t *PartitionTable) Peek(id queend.PartitionID) *Partition {
	page, bit := t.pageOf(id)
	if page == nil || page.packed&bit == 0 {
		return t.Get(id)
	}
	return t.copyOf(page, id)
}

func (t *PartitionTable) copyOf(page *partitionPage, id queend.PartitionID) *Partition {
	p := t.decode(page, id, new(partitionMemory))
	p.Name = strings.Clone(p.Name) // or it would keep the whole block in memory
	return p
}

// PeekAll is Peek for the existing partitions among some numbers.
func (t *PartitionTable) PeekAll(ids []queend.PartitionID) []*Partition { return existing(ids, t.Peek) }

func existing(ids []queend.PartitionID, find func(queend.PartitionID) *Partition) []*Partition {
	parts := make([]*Partition, 0, len(ids))
	for _, id := range ids {
		if p := find(id); p != nil {
			parts = append(parts, p)
		}
	}
	return parts
}

// Keep returns the object of a partition that may be a copy.
func (t *PartitionTable) Keep(p *Partition) *Partition {
	if p.isCopy {
		return t.Get(p.ID)
	}
	return p
}

// Views yields the existing partitions among some numbers. The caller must keep neither them nor their cursors or runs.
func (t *PartitionTable) Views(ids iter.Seq[queend.PartitionID]) iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		var memory partitionMemory
		for id := range ids {
			if p := t.view(id, &memory); p != nil && !yield(p) {
				return
			}
		}
	}
}

func (t *PartitionTable) view(id queend.PartitionID, memory *partitionMemory) *Partition {
	page, bit := t.pageOf(id)
	if page == nil || page.packed&bit == 0 {
		return t.Get(id)
	}
	return t.decode(page, id, memory)
}

// All peeks at all partitions, in the order of their numbers. The table may change meanwhile. A partition that
// is removed before its turn is not yielded, and one that is added may be.
func (t *PartitionTable) All() iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		for id := range t.allIDs {
			if p := t.Peek(id); p != nil && !yield(p) {
				return
			}
		}
	}
}

// AllViews is All with views.
func (t *PartitionTable) AllViews() iter.Seq[*Partition] { return t.Views(t.allIDs) }

func (t *PartitionTable) allIDs(yield func(queend.PartitionID) bool) {
	for page := range t.PagesFrom(0) {
		for id := range InPage(page.First, page.All) {
			if !yield(id) {
				return
			}
		}
	}
}

// Unpacked yields the partitions that are objects, in order. They include all with a tail or a delivery in progress.
func (t *PartitionTable) Unpacked(yield func(*Partition) bool) {
	for masks := range t.PagesFrom(0) {
		page := t.page(masks.First)
		for id := range InPage(page.first, page.live&^page.packed) {
			if !yield(t.Get(id)) {
				return
			}
		}
	}
}

// PageMasks describes the partitions of one page, for InPage.
type PageMasks struct {
	First   queend.PartitionID
	All     uint64
	Compact uint64 // those that are packed and have fewer than FragmentedRuns runs
}

// FragmentedRuns is the least number of runs that are worth joining.
const FragmentedRuns = 8

// PagesFrom yields the pages from that of a partition on. The table may change meanwhile.
func (t *PartitionTable) PagesFrom(id queend.PartitionID) iter.Seq[PageMasks] {
	return func(yield func(PageMasks) bool) {
		from, _ := PageOf(id)
		for first := range (Walk{from, &t.order}).Rest() {
			page := t.page(first)
			if page != nil && !yield(PageMasks{first, page.live, page.packed &^ page.fragmented}) {
				return
			}
		}
	}
}

// put stores a partition under its number, which must be new.
func (t *PartitionTable) put(p *Partition) {
	first, bit := PageOf(p.ID)
	page := t.page(first)
	if page == nil {
		page = &partitionPage{first: first, records: recordBlock{base: p.Created}}
		t.addPage(page)
	}
	page.live |= bit
	t.count++
	t.place(page, p)
}

func (t *PartitionTable) addPage(page *partitionPage) {
	t.pages[page.first] = page
	t.order.add(page.first)
}

// delete removes a partition that Get has returned in this hold of the lock.
func (t *PartitionTable) delete(p *Partition) {
	page, bit := t.pageOf(p.ID)
	page.live &^= bit
	page.objects.unpacked[p.ID%PageSize] = nil
	t.count--
	if page.live == 0 {
		delete(t.pages, page.first)
		t.order.remove(page.first)
		*t.cached(page.first) = nil
	}
}
