package state

import (
	"cmp"

	"github.com/tidwall/btree"
)

// The state holds its B-trees in interfaces. The compiler instantiates all methods of a generic type again in
// each package that can reach it through fields, which for these trees would double the time of a build.

// tree is a *btree.BTreeG.
type tree[T any] interface {
	Len() int
	Get(key T) (T, bool)
	GetAt(index int) (T, bool)
	Set(item T) (T, bool)
	Load(item T) (T, bool)
	Delete(key T) (T, bool)
	Scan(yield func(T) bool)
	Ascend(first T, yield func(T) bool)
}

func newTree[T any](less func(a, b T) bool) tree[T] {
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

// concrete returns the B-tree itself, for its other methods and for callbacks that must not allocate.
func concrete(t tree[packed]) *btree.BTreeG[packed] { return t.(*btree.BTreeG[packed]) }

// copyOf returns a copy in constant time.
func copyOf(t tree[packed]) tree[packed] { return concrete(t).Copy() }

// sortedMap is a *btree.Map.
type sortedMap[K cmp.Ordered, V any] interface {
	Len() int
	Get(key K) (V, bool)
	Min() (K, V, bool)
	Max() (K, V, bool)
	Set(key K, value V) (V, bool)
	Delete(key K) (V, bool)
	Scan(yield func(K, V) bool)
	Ascend(first K, yield func(K, V) bool)
}

func newSortedMap[K cmp.Ordered, V any]() sortedMap[K, V] { return new(btree.Map[K, V]) }

// copyOfMap returns a copy in constant time.
func copyOfMap[K cmp.Ordered, V any](m sortedMap[K, V]) sortedMap[K, V] {
	return concreteMap(m).Copy()
}

// concreteMap is concrete for a map.
func concreteMap[K cmp.Ordered, V any](m sortedMap[K, V]) *btree.Map[K, V] {
	return m.(*btree.Map[K, V])
}
