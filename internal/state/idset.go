package state

import (
	"iter"
	"math/bits"

	"queend"
)

// PageSize is how many consecutive partition numbers share a word of an idSet, and a page of the PartitionTable.
const PageSize = 64

// PageOf returns the first number of a partition's page, and the partition's bit in a mask of that page.
func PageOf(id queend.PartitionID) (first queend.PartitionID, bit uint64) {
	return id - id%PageSize, 1 << (id % PageSize)
}

// InPage yields the numbers that a mask selects from the page that begins at first.
func InPage(first queend.PartitionID, mask uint64) iter.Seq[queend.PartitionID] {
	return func(yield func(queend.PartitionID) bool) {
		for rest := mask; rest != 0; rest &= rest - 1 {
			if !yield(first + queend.PartitionID(bits.TrailingZeros64(rest))) {
				return
			}
		}
	}
}

// idSet is a sorted set of partition numbers, as a sparse bitmap. Its size depends only on the numbers that it has
// now. The zero value is empty. Reads change its cache, so they must not be concurrent.
type idSet struct {
	masks sortedMap[queend.PartitionID, uint64] // those that are not zero, by page; nil while one page is enough
	count int

	// Most accesses are to the same page as the last one, so its mask is cached, and written back later.
	page  queend.PartitionID
	mask  uint64
	dirty bool
}

// turnTo caches a page.
func (s *idSet) turnTo(page queend.PartitionID) {
	if page == s.page {
		return
	}
	if s.masks == nil && s.mask != 0 {
		s.masks = newSortedMap[queend.PartitionID, uint64]()
	}
	if s.masks != nil {
		s.writeBack()
		s.mask, _ = s.masks.Get(page)
	}
	s.page = page
}

func (s *idSet) writeBack() {
	if !s.dirty {
		return
	}
	s.dirty = false
	if s.mask == 0 {
		s.masks.Delete(s.page)
	} else {
		s.masks.Set(s.page, s.mask)
	}
}

// setMask replaces the cached mask, and reports whether that is a change.
func (s *idSet) setMask(mask uint64) (changed bool) {
	if mask == s.mask {
		return false
	}
	s.count += bits.OnesCount64(mask) - bits.OnesCount64(s.mask)
	s.mask, s.dirty = mask, true
	return true
}

func (s *idSet) maskOf(page queend.PartitionID) uint64 {
	s.turnTo(page)
	return s.mask
}

func (s *idSet) has(id queend.PartitionID) bool {
	page, bit := PageOf(id)
	return s.maskOf(page)&bit != 0
}

func (s *idSet) add(id queend.PartitionID) (added bool) { return s.addMask(PageOf(id)) }

func (s *idSet) addMask(page queend.PartitionID, mask uint64) (added bool) {
	return s.setMask(s.maskOf(page) | mask)
}

func (s *idSet) addAll(other *idSet) {
	if s.count == 0 {
		*s = other.clone()
		return
	}
	for page, mask := range other.masksFrom(0) {
		s.addMask(page, mask)
	}
}

func (s *idSet) remove(id queend.PartitionID) (removed bool) {
	page, bit := PageOf(id)
	return s.setMask(s.maskOf(page) &^ bit)
}

// clone takes constant time.
func (s *idSet) clone() idSet {
	c := *s
	if c.masks != nil {
		c.masks = copyOfMap(c.masks)
	}
	return c
}

// masksFrom yields the numbers from one on, page by page. The set must not be used meanwhile.
func (s *idSet) masksFrom(from queend.PartitionID) iter.Seq2[queend.PartitionID, uint64] {
	return func(yield func(queend.PartitionID, uint64) bool) {
		first, bit := PageOf(from)
		visit := func(page queend.PartitionID, mask uint64) bool {
			if page == first {
				mask &^= bit - 1
			}
			return mask == 0 || yield(page, mask)
		}
		if s.masks != nil {
			s.writeBack()
			concreteMap(s.masks).Ascend(first, visit)
		} else if first <= s.page {
			visit(s.page, s.mask)
		}
	}
}
