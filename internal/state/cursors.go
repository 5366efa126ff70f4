package state

import (
	"cmp"
	"iter"
	"slices"

	"queend"
)

// CursorList holds the cursors of one partition, sorted by group number. Most partitions have at
// most one, so the first needs no slice. All cursors in rest have higher groups than first.
type CursorList struct {
	first *Cursor
	rest  *[]*Cursor
}

// Find returns the cursor of a group, or nil.
func (l *CursorList) Find(g queend.GroupID) *Cursor {
	if l.first == nil || l.first.Group == g {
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

// put inserts or replaces the cursor of a group.
func (l *CursorList) put(x *Cursor) {
	switch {
	case l.first == nil || l.first.Group == x.Group:
		l.first = x
		return
	case x.Group < l.first.Group:
		l.first, x = x, l.first
	}
	if l.rest == nil {
		l.rest = &[]*Cursor{x}
		return
	}
	i, found := slices.BinarySearchFunc(*l.rest, x.Group, byGroup)
	if found {
		(*l.rest)[i] = x
		return
	}
	*l.rest = slices.Insert(*l.rest, i, x)
}

// remove deletes the cursor of a group, if there is one.
func (l *CursorList) remove(g queend.GroupID) {
	if l.first != nil && l.first.Group == g {
		if l.rest == nil {
			l.first = nil
			return
		}
		l.first = (*l.rest)[0]
		g = l.first.Group // it leaves rest instead
	}
	if l.rest == nil {
		return
	}
	if i, found := slices.BinarySearchFunc(*l.rest, g, byGroup); found {
		*l.rest = slices.Delete(*l.rest, i, i+1)
	}
	if len(*l.rest) == 0 {
		l.rest = nil
	}
}

// Len counts the cursors, including those of deleted groups.
func (l *CursorList) Len() int {
	switch {
	case l.first == nil:
		return 0
	case l.rest == nil:
		return 1
	}
	return 1 + len(*l.rest)
}

func byGroup(cur *Cursor, g queend.GroupID) int { return cmp.Compare(cur.Group, g) }

// All yields the cursors in order. The list must not change meanwhile.
func (l *CursorList) All() iter.Seq[*Cursor] {
	return func(yield func(*Cursor) bool) {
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
