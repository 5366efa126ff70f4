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

// letterList holds dead letters in the order in which they were filed, and finds the
// n-th of them in logarithmic time, so that a page costs its size. The zero value is empty.
// The state lock guards every list.
type letterList struct{ tree *btree.BTreeG[*deadLetter] }

func filedBefore(x, y *deadLetter) bool {
	if order := cmp.Or(cmp.Compare(x.failedAt, y.failedAt), cmp.Compare(x.at, y.at)); order != 0 {
		return order < 0
	}
	return bytes.Compare(x.id[:], y.id[:]) < 0
}

func (s *letterList) add(l *deadLetter) {
	if s.tree == nil {
		s.tree = btree.NewBTreeGOptions(filedBefore, btree.Options{NoLocks: true})
	}
	s.tree.Load(l) // fastest for the newest, which it nearly always is
}

func (s *letterList) remove(l *deadLetter) {
	if s.tree != nil {
		s.tree.Delete(l)
	}
}

func (s *letterList) len() int {
	if s.tree == nil {
		return 0
	}
	return s.tree.Len()
}

// at returns the dead letter with i older ones before it.
func (s *letterList) at(i int) *deadLetter {
	l, _ := s.tree.GetAt(i)
	return l
}

// countBefore counts the dead letters that failed before a time.
func (s *letterList) countBefore(at int64) int {
	return sort.Search(s.len(), func(i int) bool { return s.at(i).failedAt >= at })
}

// all yields the dead letters, the oldest first. The list must not change meanwhile.
func (s *letterList) all() iter.Seq[*deadLetter] {
	return func(yield func(*deadLetter) bool) {
		if s.tree != nil {
			s.tree.Scan(yield)
		}
	}
}

// after returns at most n dead letters that follow last, which may have been removed
// since; nil stands before the first.
func (s *letterList) after(last *deadLetter, n int) (some []*deadLetter) {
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

// letterIndex orders the dead letters of all queues. It is derived from state.dead.
type letterIndex struct {
	letterList
	searches []*letterSearch // the most recently used one last
}

// letterSearch holds the dead letters that a filter has matched so far. Keeping it means
// that the later pages of a filtered listing examine only dead letters filed since.
type letterSearch struct {
	filter   letterFilter
	matches  letterList
	examined *deadLetter // the newest one that was compared with the filter; nil: none
}

// maxLetterSearches is how many searches are kept. Each takes about 16 bytes a match.
const maxLetterSearches = 8

// search returns the kept search of a filter, or starts one in place of the oldest.
func (x *letterIndex) search(filter letterFilter) *letterSearch {
	s := &letterSearch{filter: filter}
	if i := slices.IndexFunc(x.searches, func(s *letterSearch) bool { return s.filter == filter }); i >= 0 {
		s = x.searches[i]
		x.searches = slices.Delete(x.searches, i, i+1)
	} else if len(x.searches) == maxLetterSearches {
		x.searches = slices.Delete(x.searches, 0, 1)
	}
	x.searches = append(x.searches, s)
	return s
}

func (x *letterIndex) remove(l *deadLetter) {
	x.letterList.remove(l)
	for _, s := range x.searches {
		s.matches.remove(l)
	}
}

// letterFilter is a DeadLetterQuery without its times and its page, with numbers in place
// of names. A zero field matches everything.
type letterFilter struct {
	tenant        queend.ID
	queue         queend.QueueID
	partition     string
	group         string
	errorContains string
}
