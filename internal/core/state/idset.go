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
// now. The zero value is empty.
type idSet struct {
	lower sortedMap[queend.PartitionID, uint64] // the masks that are not zero, by page; may be nil
	// The highest page is outside the tree, because new partitions go there, and most queues have no other.
	top     queend.PartitionID
	topMask uint64
	count   int
}

func (s *idSet) mask(page queend.PartitionID) (mask uint64) {
	if page == s.top {
		return s.topMask
	}
	if page < s.top && s.lower != nil {
		mask, _ = s.lower.Get(page)
	}
	return mask
}

func (s *idSet) setMask(page queend.PartitionID, mask uint64) {
	if page > s.top {
		s.setLower(s.top, s.topMask)
		s.top = page
	}
	if page == s.top {
		s.topMask = mask
	} else {
		s.setLower(page, mask)
	}
}

func (s *idSet) setLower(page queend.PartitionID, mask uint64) {
	if mask != 0 {
		if s.lower == nil {
			s.lower = newSortedMap[queend.PartitionID, uint64]()
		}
		s.lower.Set(page, mask)
	} else if s.lower != nil {
		s.lower.Delete(page)
	}
}

func (s *idSet) has(id queend.PartitionID) bool {
	page, bit := PageOf(id)
	return s.mask(page)&bit != 0
}

func (s *idSet) add(id queend.PartitionID) (added bool) { return s.addMask(PageOf(id)) }

func (s *idSet) addMask(page queend.PartitionID, mask uint64) (added bool) {
	old := s.mask(page)
	if mask&^old == 0 {
		return false
	}
	s.setMask(page, old|mask)
	s.count += bits.OnesCount64(mask &^ old)
	return true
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
	old := s.mask(page)
	if old&bit == 0 {
		return false
	}
	s.setMask(page, old&^bit)
	s.count--
	return true
}

// clone takes constant time.
func (s *idSet) clone() idSet {
	c := *s
	if c.lower != nil {
		c.lower = copyOfMap(c.lower)
	}
	return c
}

// masksFrom yields the numbers from one on, page by page. The set must not change meanwhile.
func (s *idSet) masksFrom(from queend.PartitionID) iter.Seq2[queend.PartitionID, uint64] {
	return func(yield func(queend.PartitionID, uint64) bool) {
		first, bit := PageOf(from)
		more := true
		visit := func(page queend.PartitionID, mask uint64) bool {
			if page == first {
				mask &^= bit - 1
			}
			more = mask == 0 || yield(page, mask)
			return more
		}
		if s.lower != nil {
			concreteMap(s.lower).Ascend(first, visit)
		}
		if more && first <= s.top {
			visit(s.top, s.topMask)
		}
	}
}
