package state

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"sort"

	"queend"
)

// DeadLetterList holds dead letters in the order in which they were filed. It finds the n-th one
// in logarithmic time, so the cost of a page does not depend on its offset. The zero value is
// empty.
type DeadLetterList struct{ tree tree[*DeadLetter] }

// FiledBefore is the order of a DeadLetterList.
func FiledBefore(x, y *DeadLetter) bool {
	if order := cmp.Or(cmp.Compare(x.FailedAt, y.FailedAt), cmp.Compare(x.StoredAt, y.StoredAt)); order != 0 {
		return order < 0
	}
	return bytes.Compare(x.ID[:], y.ID[:]) < 0
}

func (s *DeadLetterList) Add(l *DeadLetter) {
	if s.tree == nil {
		s.tree = newTree(FiledBefore)
	}
	s.tree.Load(l) // Load is fastest for appending, which is the usual case
}

func (s *DeadLetterList) remove(l *DeadLetter) {
	if s.tree != nil {
		s.tree.Delete(l)
	}
}

func (s *DeadLetterList) Len() int {
	if s.tree == nil {
		return 0
	}
	return s.tree.Len()
}

// At returns the i-th oldest dead letter.
func (s *DeadLetterList) At(i int) *DeadLetter {
	l, _ := s.tree.GetAt(i)
	return l
}

// CountBefore counts the dead letters that failed before a time.
func (s *DeadLetterList) CountBefore(at int64) int {
	return sort.Search(s.Len(), func(i int) bool { return s.At(i).FailedAt >= at })
}

// NextStored returns the first offset from one on at which a dead letter is stored, or else end. The list must be that
// of one queue, whose dead letters are stored in the order of filing.
func (s *DeadLetterList) NextStored(from, end queend.Offset) queend.Offset {
	if i := sort.Search(s.Len(), func(i int) bool { return s.At(i).StoredAt >= from }); i < s.Len() {
		return s.At(i).StoredAt
	}
	return end
}

// All yields the dead letters, the oldest first. The list must not change meanwhile.
func (s *DeadLetterList) All() iter.Seq[*DeadLetter] {
	return func(yield func(*DeadLetter) bool) {
		if s.tree != nil {
			s.tree.Scan(yield)
		}
	}
}

// After returns at most n dead letters that follow last, which may have been removed since. A nil
// last means the beginning.
func (s *DeadLetterList) After(last *DeadLetter, n int) (some []*DeadLetter) {
	some = make([]*DeadLetter, 0, min(n, s.Len()))
	take := func(l *DeadLetter) bool {
		if last == nil || FiledBefore(last, l) {
			some = append(some, l)
		}
		return len(some) < n
	}
	switch {
	case s.tree == nil:
	case last == nil:
		s.tree.Scan(take)
	default:
		s.tree.Ascend(last, take)
	}
	return some
}

// DeadLetterIndex orders the dead letters of all queues. It is derived from State.DeadLetters.
type DeadLetterIndex struct {
	DeadLetterList
	searches []*DeadLetterSearch // the most recently used one last
}

// DeadLetterSearch holds the dead letters that a filter has matched so far. Keeping it means
// that the later pages of a filtered listing examine only dead letters filed since.
type DeadLetterSearch struct {
	Filter   DeadLetterFilter
	Matches  DeadLetterList
	Examined *DeadLetter // the newest that was compared with the filter, or nil
}

// maxSearches is how many searches are cached. Each takes about 16 bytes per match.
const maxSearches = 8

// Search returns the cached search for a filter, or starts one and evicts the least recently used.
func (x *DeadLetterIndex) Search(filter DeadLetterFilter) *DeadLetterSearch {
	s := &DeadLetterSearch{Filter: filter}
	if i := slices.IndexFunc(x.searches, func(s *DeadLetterSearch) bool { return s.Filter == filter }); i >= 0 {
		s = x.searches[i]
		x.searches = slices.Delete(x.searches, i, i+1)
	} else if len(x.searches) == maxSearches {
		x.searches = slices.Delete(x.searches, 0, 1)
	}
	x.searches = append(x.searches, s)
	return s
}

func (x *DeadLetterIndex) remove(l *DeadLetter) {
	x.DeadLetterList.remove(l)
	for _, s := range x.searches {
		s.Matches.remove(l)
	}
}

// DeadLetterFilter selects dead letters. Apart from Tenant, a zero field matches everything.
type DeadLetterFilter struct {
	Tenant        queend.ID
	Queue         queend.QueueID
	Partition     string
	Pool          bool // Partition names a pool of Queue, so the matches from before a switch do not apply
	Group         string
	ErrorContains string
	Signature     uint64
	ID            queend.ID
}
