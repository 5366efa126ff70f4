package delivery

import (
	"maps"
	"slices"
)

// recentEntries is how many entries a recent map is sure to keep. It keeps at most twice as many.
const recentEntries = 10_000

// recent is a map that forgets the entries that were stored longest ago. It has two generations,
// and drops the older one as a whole when the newer one is full, so a lookup needs none of the
// bookkeeping of an LRU list. The zero value is empty.
type recent[K comparable, V any] struct{ newer, older map[K]*V }

// get returns the value under a key, or nil.
func (r *recent[K, V]) get(key K) *V {
	if v := r.newer[key]; v != nil {
		return v
	}
	return r.older[key]
}

// use returns the value under a key, which it creates if needed, and counts it as stored now.
func (r *recent[K, V]) use(key K) *V {
	v := r.newer[key]
	if v != nil {
		return v
	}
	if v = r.older[key]; v == nil {
		v = new(V)
	}
	delete(r.older, key)
	if r.newer == nil || len(r.newer) >= recentEntries {
		r.newer, r.older = map[K]*V{}, r.newer
	}
	r.newer[key] = v
	return v
}

// values returns the value of every entry.
func (r *recent[K, V]) values() []*V {
	return slices.AppendSeq(slices.Collect(maps.Values(r.newer)), maps.Values(r.older))
}
