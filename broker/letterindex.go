package broker

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"sort"

	"queend"

	"github.com/tidwall/btree"
)

// deadLetterList holds dead letters in the order in which they were filed, and finds the
// n-th of them in logarithmic time, so that a page costs its size. The zero value is empty.
// The state lock guards every list.
type deadLetterList struct{ tree *btree.BTreeG[*deadLetter] }

func filedBefore(x, y *deadLetter) bool {
	if order := cmp.Or(cmp.Compare(x.failedAt, y.failedAt), cmp.Compare(x.storedAt, y.storedAt)); order != 0 {
		return order < 0
	}
	return bytes.Compare(x.id[:], y.id[:]) < 0
}

func (s *deadLetterList) add(l *deadLetter) {
	if s.tree == nil {
		s.tree = btree.NewBTreeGOptions(filedBefore, btree.Options{NoLocks: true})
	}
	s.tree.Load(l) // fastest for the newest, which it nearly always is
}

func (s *deadLetterList) remove(l *deadLetter) {
	if s.tree != nil {
		s.tree.Delete(l)
	}
}

func (s *deadLetterList) len() int {
	if s.tree == nil {
		return 0
	}
	return s.tree.Len()
}

// at returns the dead letter with i older ones before it.
func (s *deadLetterList) at(i int) *deadLetter {
	l, _ := s.tree.GetAt(i)
	return l
}

// countBefore counts the dead letters that failed before a time.
func (s *deadLetterList) countBefore(at int64) int {
	return sort.Search(s.len(), func(i int) bool { return s.at(i).failedAt >= at })
}

// all yields the dead letters, the oldest first. The list must not change meanwhile.
func (s *deadLetterList) all() iter.Seq[*deadLetter] {
	return func(yield func(*deadLetter) bool) {
		if s.tree != nil {
			s.tree.Scan(yield)
		}
	}
}

// after returns at most n dead letters that follow last, which may have been removed
// since; nil stands before the first.
func (s *deadLetterList) after(last *deadLetter, n int) (some []*deadLetter) {
	some = make([]*deadLetter, 0, min(n, s.len()))
	take := func(l *deadLetter) bool {
		if last == nil || filedBefore(last, l) {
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

// deadLetterIndex orders the dead letters of all queues. It is derived from state.dead.
type deadLetterIndex struct {
	deadLetterList
	searches []*deadLetterSearch // the most recently used one last
}

// deadLetterSearch holds the dead letters that a filter has matched so far. Keeping it means
// that the later pages of a filtered listing examine only dead letters filed since.
type deadLetterSearch struct {
	filter   deadLetterFilter
	matches  deadLetterList
	examined *deadLetter // the newest one that was compared with the filter; nil: none
}

// maxSearches is how many searches are kept. Each takes about 16 bytes a match.
const maxSearches = 8

// search returns the kept search of a filter, or starts one in place of the oldest.
func (x *deadLetterIndex) search(filter deadLetterFilter) *deadLetterSearch {
	s := &deadLetterSearch{filter: filter}
	if i := slices.IndexFunc(x.searches, func(s *deadLetterSearch) bool { return s.filter == filter }); i >= 0 {
		s = x.searches[i]
		x.searches = slices.Delete(x.searches, i, i+1)
	} else if len(x.searches) == maxSearches {
		x.searches = slices.Delete(x.searches, 0, 1)
	}
	x.searches = append(x.searches, s)
	return s
}

func (x *deadLetterIndex) remove(l *deadLetter) {
	x.deadLetterList.remove(l)
	for _, s := range x.searches {
		s.matches.remove(l)
	}
}

// deadLetterFilter is a DeadLetterQuery without its times and its page, with numbers in place
// of names. A zero field matches everything.
type deadLetterFilter struct {
	tenant        queend.ID
	queue         queend.QueueID
	partition     string
	group         string
	errorContains string
}
