package state

import (
	"iter"
	"sort"
	"strings"

	"queend"
)

// View reads rows or timers in the byte order of their keys. The strings that it returns point into
// the table, and stay valid whatever happens to it.
type View[T any] struct {
	tree   tree[packed]
	unpack func(packed) T
}

// Table holds the rows of the key-value store, the timers, the annotations or the runs.
//
// Its items are immutable and its tree is copy-on-write, so a checkpoint reads a frozen copy and
// needs no epochs (see dirtyTracker). Like the tracker, it lists what has changed.
type Table[T any] struct {
	View[T]
	Bytes int64 // of all items, with an estimate for the tree

	changed tableChanges   // the changes since the last checkpoint began
	held    []tableChanges // earlier changes, kept until a checkpoint has saved them
	atCut   tree[packed]   // the content of the checkpoint in progress
}

// tableChanges lists the keys that a checkpoint must look at.
type tableChanges struct {
	set     tree[packed] // the keys that were set, each once however often it was written
	deleted []packed     // the deleted keys, without fields; a list, because a burst of timers deletes many
}

func noChanges() tableChanges { return tableChanges{set: newTree(byKey)} }

// itemOverhead estimates the bytes that the tree and the allocator add to an item.
const itemOverhead = 32

func byKey(a, b packed) bool { return a.sortKey() < b.sortKey() }

func newTable[T any](unpack func(packed) T) Table[T] {
	return Table[T]{View: View[T]{newTree(byKey), unpack}, changed: noChanges()}
}

// Frozen returns the table as it is now, in constant time. The caller holds the state lock, but
// needs no lock to read the result.
func (t *Table[T]) Frozen() View[T] { return View[T]{copyOf(t.tree), t.unpack} }

// Len returns the number of items of all tenants.
func (v View[T]) Len() int { return v.tree.Len() }

// Get returns the item with a key.
func (v View[T]) Get(k Key) (item T, found bool) {
	p, found := v.tree.Get(pack(k))
	if found {
		item = v.unpack(p)
	}
	return item, found
}

// From yields the items of all tenants, beginning at a key. The table must not change meanwhile.
func (v View[T]) From(k Key) iter.Seq[T] {
	return func(yield func(T) bool) {
		v.tree.Ascend(pack(k), func(p packed) bool { return yield(v.unpack(p)) })
	}
}

// WithPrefix yields the items of one tenant and space whose names begin with prefix.Name and sort
// after a name, if that is not empty. The table must not change meanwhile.
func (v View[T]) WithPrefix(prefix Key, after string) iter.Seq[T] {
	first := prefix
	if after != "" {
		first.Name = max(prefix.Name, after+"\x00")
	}
	return func(yield func(T) bool) {
		start := pack(prefix).sortKey()
		v.tree.Ascend(pack(first), func(p packed) bool { return strings.HasPrefix(p.sortKey(), start) && yield(v.unpack(p)) })
	}
}

// Count returns how many items WithPrefix yields from the beginning, without visiting them.
func (v View[T]) Count(prefix Key) int {
	start := pack(prefix).sortKey()
	first := v.search(func(key string) bool { return key >= start })
	return v.search(func(key string) bool { return key > start && !strings.HasPrefix(key, start) }) - first
}

// search returns the position of the first item whose sort key has a property. All later ones must
// have it too.
func (v View[T]) search(has func(sortKey string) bool) int {
	return sort.Search(v.tree.Len(), func(i int) bool {
		p, _ := v.tree.GetAt(i)
		return has(p.sortKey())
	})
}

// Spaces yields the spaces of a tenant in byte order, without the hidden ones. The table must not
// change meanwhile.
func (v View[T]) Spaces(tenant queend.ID) iter.Seq[string] {
	return func(yield func(string) bool) {
		for space := ""; ; {
			var next Key
			v.tree.Ascend(pack(Key{Tenant: tenant, Space: space + "\x01"}), func(p packed) bool {
				next = p.key()
				return false
			})
			if space = next.Space; space == "" || next.Tenant != tenant || !yield(space) {
				return
			}
		}
	}
}

// set adds or replaces an item. old is empty if the key is new.
func (t *Table[T]) set(s *State, item packed) (old packed) {
	old, _ = t.tree.Set(item)
	t.Bytes += item.size() - old.size()
	if s.tracker.epoch != loadedEpoch {
		t.changed.set.Set(item)
	}
	return old
}

// remove deletes an item. old is empty if there was none.
func (t *Table[T]) remove(s *State, k Key) (old packed) {
	key := pack(k)
	old, found := t.tree.Delete(key)
	t.Bytes -= old.size()
	if found && s.tracker.epoch != loadedEpoch {
		t.changed.deleted = append(t.changed.deleted, key)
	}
	return old
}

func (p packed) size() int64 {
	if p == "" {
		return 0
	}
	return int64(len(p) + itemOverhead)
}

// cut fixes the content of a checkpoint.
func (t *Table[T]) cut() {
	t.atCut = copyOf(t.tree)
	if t.changed.set.Len()+len(t.changed.deleted) > 0 {
		t.held, t.changed = append(t.held, t.changed), noChanges()
	}
}

// finish ends a checkpoint. If it failed, its changes go into the next one.
func (t *Table[T]) finish(saved bool) {
	t.atCut = nil
	if saved {
		t.held = nil
	}
}

// walk saves the table as it was at the cut: all of it, or what had changed. set and gone return the
// event that creates an item, and its tombstone.
func (t *Table[T]) walk(w *walk, full bool, set func(T) Event, gone func(Key) Event) {
	entries := &w.state.tracker.entries
	if full {
		for p := range t.atCut.Scan {
			entries.Entry(set(t.unpack(p)).encode)
			w.step()
		}
		return
	}
	for _, changed := range t.held {
		for key := range changed.set.Scan {
			if p, found := t.atCut.Get(key); found {
				entries.Entry(set(t.unpack(p)).encode)
			}
			w.step()
		}
		for _, key := range changed.deleted {
			if _, found := t.atCut.Get(key); !found {
				entries.Entry(gone(key.key()).encode)
			}
			w.step()
		}
	}
}
