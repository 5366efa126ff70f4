package dedup

import "sync"

// admitOneIn sets the share of new values that a full cache admits. If it admitted all, a cyclic
// scan larger than the cache would evict each value just before its next use. This way most values
// stay and are hit, and a new working set still takes over after a few passes.
const admitOneIn = 8

// Cache is a byte-bounded cache with CLOCK eviction. When full, it admits only one new value in
// eight, so the hit rate of an oversized working set is about the share that fits. It is safe for
// concurrent use. Cached values must not be modified.
type Cache[K comparable, V any] struct {
	mu      sync.Mutex
	max     int
	bytes   int
	where   map[K]int
	entries []cached[K, V] // the CLOCK ring; free lists its unused indexes
	free    []int
	hand    int
	rng     uint64 // state of a xorshift generator, never 0
	hits    uint64
	misses  uint64
}

type cached[K comparable, V any] struct {
	key  K
	val  V
	size int
	live bool
	used bool // accessed since the hand last passed
}

// NewCache returns an empty cache of at most maxBytes; with 0 it keeps nothing.
func NewCache[K comparable, V any](maxBytes int) *Cache[K, V] {
	return &Cache[K, V]{max: maxBytes, where: map[K]int{}, rng: 88172645463325252}
}

// Get returns the value under k.
func (c *Cache[K, V]) Get(k K) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.get(k)
}

// Take removes and returns the value under k, so that the caller is its only owner.
func (c *Cache[K, V]) Take(k K) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, ok := c.get(k)
	c.drop(k)
	return v, ok
}

func (c *Cache[K, V]) get(k K) (V, bool) {
	i, ok := c.where[k]
	if !ok {
		c.misses++
		var none V
		return none, false
	}
	c.hits++
	c.entries[i].used = true
	return c.entries[i].val, true
}

// Put offers a value of size bytes (counted as at least 1) and replaces any value under k. The
// cache rejects a value larger than its capacity, and most new keys when it is full.
func (c *Cache[K, V]) Put(k K, v V, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	size = max(size, 1)
	_, known := c.where[k]
	c.drop(k)
	if size > c.max || !known && c.bytes+size > c.max && !c.admits() {
		return
	}
	for c.bytes+size > c.max {
		c.evict()
	}
	c.insert(cached[K, V]{key: k, val: v, size: size, live: true})
}

// Resize changes the capacity, and evicts what no longer fits.
func (c *Cache[K, V]) Resize(maxBytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.max = max(maxBytes, 0); c.bytes > c.max; {
		c.evict()
	}
}

// Drop removes the value under k.
func (c *Cache[K, V]) Drop(k K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(k)
}

// Bytes returns the total size of the cached values, as given to Put.
func (c *Cache[K, V]) Bytes() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// Hits returns how many calls of Get and Take have found a value.
func (c *Cache[K, V]) Hits() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hits
}

// Misses returns how many calls of Get and Take have found nothing.
func (c *Cache[K, V]) Misses() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.misses
}

// admits decides at random whether to admit a value. The seed is fixed, so runs are repeatable.
func (c *Cache[K, V]) admits() bool {
	c.rng ^= c.rng << 13
	c.rng ^= c.rng >> 7
	c.rng ^= c.rng << 17
	return c.rng%admitOneIn == 0
}

func (c *Cache[K, V]) insert(e cached[K, V]) {
	i := len(c.entries)
	if n := len(c.free); n > 0 {
		i = c.free[n-1]
		c.free = c.free[:n-1]
		c.entries[i] = e
	} else {
		c.entries = append(c.entries, e)
	}
	c.where[e.key] = i
	c.bytes += e.size
}

// evict removes the next value not accessed since the hand last passed. The cache must not be
// empty.
func (c *Cache[K, V]) evict() {
	for {
		c.hand = (c.hand + 1) % len(c.entries)
		e := &c.entries[c.hand]
		switch {
		case !e.live:
		case e.used:
			e.used = false
		default:
			c.drop(e.key)
			return
		}
	}
}

func (c *Cache[K, V]) drop(k K) {
	i, ok := c.where[k]
	if !ok {
		return
	}
	delete(c.where, k)
	c.bytes -= c.entries[i].size
	c.entries[i] = cached[K, V]{} // releases key and value
	c.free = append(c.free, i)
}
