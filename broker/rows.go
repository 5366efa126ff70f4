package broker

import (
	"cmp"
	"iter"
	"slices"

	"queend"
)

// cursorList are those of one partition, by rising group number. Most partitions
// have one or none, which needs no array.
// Invariant: rest is nil or holds rows of higher groups than first.
type cursorList struct {
	first *cursor
	rest  *[]*cursor
}

// find returns the row of a group, nil when there is none.
func (l *cursorList) find(g queend.GroupID) *cursor {
	if l.first == nil || l.first.group == g {
		return l.first
	}
	if l.rest == nil {
		return nil
	}
	if i, found := slices.BinarySearchFunc(*l.rest, g, byGroup); found {
		return (*l.rest)[i]
	}
	return nil
}

// put inserts or replaces the row of a group.
func (l *cursorList) put(x *cursor) {
	switch {
	case l.first == nil || l.first.group == x.group:
		l.first = x
		return
	case x.group < l.first.group:
		l.first, x = x, l.first
	}
	if l.rest == nil {
		l.rest = &[]*cursor{x}
		return
	}
	i, found := slices.BinarySearchFunc(*l.rest, x.group, byGroup)
	if found {
		(*l.rest)[i] = x
		return
	}
	*l.rest = slices.Insert(*l.rest, i, x)
}

func byGroup(cur *cursor, g queend.GroupID) int { return cmp.Compare(cur.group, g) }

// all yields the rows by rising group number. They must not change meanwhile.
func (l *cursorList) all() iter.Seq[*cursor] {
	return func(yield func(*cursor) bool) {
		if l.first == nil || !yield(l.first) || l.rest == nil {
			return
		}
		for _, x := range *l.rest {
			if !yield(x) {
				return
			}
		}
	}
}
