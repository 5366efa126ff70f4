package store

import (
	"errors"
	"sync"

	"queend"
	"queend/dedup"
	"queend/index"
	"queend/internal/state"
	"queend/segment"
)

// idPart is a structure that is read from a run to find an id:
//
//	filter  rules out most ids that the run does not have; 1.25 bytes per id
//	chunk   the ids themselves, for IDChunk offsets or a few more
type idPart uint8

const (
	_ idPart = iota
	partFilter
	partChunk
)

// IDChunk is how many offsets a chunk covers.
const IDChunk = 256

// idKey identifies a part of a run. It never goes stale, because runs are immutable and file
// numbers are not reused.
type idKey struct {
	file  queend.FileID
	pos   uint64
	part  idPart
	chunk uint32 // counted from the run's first offset
}

// idCache keeps parts of runs. It affects speed and never a result, because a missing part is read
// again.
type idCache struct {
	filters, chunks *dedup.Cache[idKey, any]
	eighth          int // an eighth of the cache's memory, in bytes

	mu      sync.Mutex
	reading map[idKey]*reading
}

// reading is a read in progress. Other requests for the same part wait for it.
type reading struct {
	done chan struct{}
	part any
	err  error
}

// newIDCache divides QUEEN_DEDUP_CACHE_MB. Chunks have an eighth of their own, so that they cannot
// evict filters. The dedup index may take up to six eighths, and the filters of runs have the rest.
func newIDCache(bytes int64) *idCache {
	eighth := int(bytes / 8)
	return &idCache{
		filters: dedup.NewCache[idKey, any](7 * eighth), chunks: dedup.NewCache[idKey, any](eighth), eighth: eighth,
		reading: map[idKey]*reading{},
	}
}

// indexBytes returns the most memory that the dedup index may take.
func (c *idCache) indexBytes() int { return 6 * c.eighth }

// leaveToIndex limits the filters of runs to the memory that the dedup index does not take.
func (c *idCache) leaveToIndex(bytes int) { c.filters.Resize(7*c.eighth - bytes) }

func (c *idCache) of(part idPart) *dedup.Cache[idKey, any] {
	if part == partChunk {
		return c.chunks
	}
	return c.filters
}

func (c *idCache) get(k idKey) (any, bool) { return c.of(k.part).Get(k) }

func (c *idCache) put(k idKey, v any, size int) { c.of(k.part).Put(k, v, size+entryBytes) }

// entryBytes is the cache's own overhead for each part.
const entryBytes = 128

func (c *idCache) asked() (hits, misses uint64) {
	return c.filters.Hits() + c.chunks.Hits(), c.filters.Misses() + c.chunks.Misses()
}

// load reads and caches a part. Concurrent calls for one part share a single read, except from an object, for which
// each has its own Patience.
func (c *idCache) load(k idKey, read func() (part any, size int, err error)) (any, error) {
	if state.IsObject(k.file) {
		part, size, err := read()
		if err == nil {
			c.put(k, part, size)
		}
		return part, err
	}
	c.mu.Lock()
	r := c.reading[k]
	if r != nil {
		c.mu.Unlock()
		<-r.done
		return r.part, r.err
	}
	r = &reading{done: make(chan struct{}), err: errNotRead}
	c.reading[k] = r
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		delete(c.reading, k)
		c.mu.Unlock()
		close(r.done)
	}()
	var size int
	if r.part, size, r.err = read(); r.err == nil {
		c.put(k, r.part, size)
	}
	return r.part, r.err
}

// errNotRead is what waiting requests get if a read panics.
var errNotRead = errors.New("ids were not read")

// forget evicts all parts of a run.
func (c *idCache) forget(r *index.Run) {
	if c.filters.Bytes() > 0 {
		c.filters.Drop(keyOf(r, partFilter, 0))
	}
	if c.chunks.Bytes() == 0 {
		return
	}
	for chunk := range uint32((r.Last-r.First)/IDChunk) + 1 {
		c.chunks.Drop(keyOf(r, partChunk, chunk))
	}
}

// runRead describes a pending read from a run.
type runRead struct {
	key   idKey
	queue queend.QueueID
	owner queend.PartitionID
	run   index.Run
}

func (n *runRead) entry() segment.Entry { return EntryOf(n.queue, n.owner, &n.run) }

// read reads the part from its file, and returns it with its size in memory.
func (n *runRead) read(r *segment.Reader) (part any, size int, err error) {
	e := n.entry()
	if n.key.part == partFilter {
		f, err := r.Filter(e)
		if err != nil {
			return nil, 0, err
		}
		return f, f.Size(), nil
	}
	from := n.run.First + queend.Offset(n.key.chunk)*IDChunk
	ids, err := r.IDsRange(e, from, min(from+IDChunk-1, n.run.Last))
	if err != nil {
		return nil, 0, err
	}
	return ids, ids.Size(), nil
}
