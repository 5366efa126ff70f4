package store

import (
	"errors"
	"sync"

	"queend"
	"queend/dedup"
	"queend/index"
	"queend/segment"
)

// idPart is one of three structures that are read from a run to find an id. Each is read only if
// the one before it cannot decide:
//
//	filter  rules out most ids that the run does not have; 1.25 bytes per id
//	hashes  half of the hash of every id, sorted; 8 bytes per id
//	chunk   the ids themselves, for IDChunk offsets or a few more
type idPart uint8

const (
	_ idPart = iota
	partFilter
	partHashes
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

// idCache is the dedup cache. It keeps parts of runs up to QUEEN_DEDUP_CACHE_MB. It affects speed
// and never a result, because a missing part is read again.
type idCache struct {
	parts  *dedup.Cache[idKey, any] // filters and hashes
	chunks *dedup.Cache[idKey, any]
	max    int // capacity of parts, in bytes
	credit int // see wantsHashes; under the state lock

	mu      sync.Mutex
	reading map[idKey]*reading
}

// reading is a read in progress. Other requests for the same part wait for it.
type reading struct {
	done chan struct{}
	part any
	err  error
}

// newIDCache gives chunks a separate quarter of the memory, so that they cannot evict the filters
// and hashes, which cover whole runs.
func newIDCache(bytes int64) *idCache {
	chunks := int(bytes / 4)
	max := int(bytes) - chunks
	return &idCache{parts: dedup.NewCache[idKey, any](max), chunks: dedup.NewCache[idKey, any](chunks), max: max,
		reading: map[idKey]*reading{}}
}

func (c *idCache) of(part idPart) *dedup.Cache[idKey, any] {
	if part == partChunk {
		return c.chunks
	}
	return c.parts
}

func (c *idCache) get(k idKey) (any, bool) { return c.of(k.part).Get(k) }

func (c *idCache) put(k idKey, v any, size int) { c.of(k.part).Put(k, v, size+entryBytes) }

// entryBytes is the cache's own overhead for each part.
const entryBytes = 128

func (c *idCache) asked() (hits, misses uint64) {
	return c.parts.Hits() + c.chunks.Hits(), c.parts.Misses() + c.chunks.Misses()
}

// load reads and caches a part. Concurrent calls for one part share a single read.
func (c *idCache) load(k idKey, read func() (part any, size int, err error)) (any, error) {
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
	c.parts.Drop(keyOf(r, partFilter, 0))
	c.parts.Drop(keyOf(r, partHashes, 0))
	if c.chunks.Bytes() == 0 {
		return
	}
	for chunk := range uint32((r.Last-r.First)/IDChunk) + 1 {
		c.chunks.Drop(keyOf(r, partChunk, chunk))
	}
}

// hashCredit is the credit, in ids, that a lookup earns when the cache has no space for a run's
// hashes. The hashes are read once the credit covers the run, so often used runs enter a full
// cache eventually, at a small average cost.
const hashCredit = 512

// wantsHashes reports whether to read a run's hashes into the cache, because it has space or
// enough credit.
func (c *idCache) wantsHashes(r *index.Run) bool {
	n := int(r.Last-r.First) + 1
	if c.parts.Bytes()+hashesSize(n)+entryBytes <= c.max {
		return true
	}
	if c.credit += hashCredit; c.credit < n {
		return false
	}
	c.credit = 0
	return true
}

// runRead describes a pending read from a run.
type runRead struct {
	key   idKey
	queue queend.QueueID
	owner queend.PartitionID
	run   index.Run
}

// read reads the part from its file, and returns it with its size in memory.
func (n *runRead) read(r *segment.Reader) (part any, size int, err error) {
	e := EntryOf(n.queue, n.owner, &n.run)
	switch n.key.part {
	case partFilter:
		f, err := r.Filter(e)
		if err != nil {
			return nil, 0, err
		}
		return f, f.Size(), nil
	case partHashes:
		h, err := readHashes(r, e)
		if err != nil {
			return nil, 0, err
		}
		return h, hashesSize(len(h)), nil
	}
	from := n.run.First + queend.Offset(n.key.chunk)*IDChunk
	ids, err := r.IDsRange(e, from, min(from+IDChunk-1, n.run.Last))
	if err != nil {
		return nil, 0, err
	}
	return ids, ids.Size(), nil
}
