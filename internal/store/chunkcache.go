package store

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"queend"
	"queend/internal/engine"
)

// chunkBytes is the unit in which objects are read and cached (OS24).
const chunkBytes = 1 << 20

type chunkKey struct {
	object queend.FileID
	index  int64
}

// chunkCache keeps chunks in the slots of one file, and evicts them by the CLOCK algorithm. Only memory knows what a
// slot holds, so the file is never synced and is of no use after a restart. A failure of the file is a miss.
type chunkCache struct {
	engine   *engine.Engine
	dir      string
	capacity int // in slots

	mu     sync.RWMutex // a read of the file holds it, so that its slot is not given to another chunk meanwhile
	file   *os.File     // nil until the first put
	closed bool
	slots  []*chunkSlot
	byKey  map[chunkKey]*chunkSlot
	hand   int
	limit  int // how many slots of the capacity the disk has room for
}

type chunkSlot struct {
	at      int64    // the position in the file
	key     chunkKey // zero if it is empty
	writing bool
	used    atomic.Bool // since the hand last passed
}

func newChunkCache(e *engine.Engine, dir string) *chunkCache {
	capacity := int(max(e.Config.Objects.CacheBytes/chunkBytes, 1))
	return &chunkCache{engine: e, dir: dir, capacity: capacity, limit: capacity, byKey: map[chunkKey]*chunkSlot{}}
}

// Consumers must go on while the disk is full, so the cache may always have an eighth of the disk's reserve, within
// these bounds.
const (
	fewestSlots     = 2
	slotsOnFullDisk = 32
)

// TrimCache lets the cache of objects give way to pushes. It may have half of the room that there would be without it.
func (ob *Objects) TrimCache() {
	c := ob.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	share := min(max(c.engine.Disk.Reserve()/8/chunkBytes, fewestSlots), slotsOnFullDisk)
	if !c.engine.Disk.IsFull() {
		share = max(share, (c.engine.Disk.Room()/chunkBytes+int64(len(c.slots)))/2)
	}
	c.limit = int(min(share, int64(c.capacity)))
	had := len(c.slots)
	for n := had; n > c.limit && !c.slots[n-1].writing; n-- {
		c.empty(c.slots[n-1])
		c.slots, c.hand = c.slots[:n-1], 0
	}
	if len(c.slots) < had && !c.closed {
		c.engine.Tasks.Report(engine.TaskObjectCache, c.file.Truncate(int64(len(c.slots))*chunkBytes))
	}
}

func (c *chunkCache) mayHold(chunks int) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return chunks <= c.limit
}

func (c *chunkCache) has(key chunkKey) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.byKey[key] != nil
}

// read fills b from a position in a chunk, and reports whether it could.
func (c *chunkCache) read(key chunkKey, b []byte, at int64) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	slot := c.byKey[key]
	if slot == nil {
		return false
	}
	slot.used.Store(true)
	_, err := c.file.ReadAt(b, slot.at+at)
	if err != nil {
		c.engine.Tasks.Report(engine.TaskObjectCache, err)
	}
	return err == nil
}

// put stores a chunk, unless every slot is being written.
func (c *chunkCache) put(key chunkKey, data []byte) {
	slot, err := c.take()
	if slot != nil {
		_, err = c.file.WriteAt(data, slot.at)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.engine.Tasks.Report(engine.TaskObjectCache, err)
	if slot == nil {
		return
	}
	if slot.writing = false; err == nil {
		c.empty(c.byKey[key])
		slot.key, c.byKey[key] = key, slot
		slot.used.Store(true)
	}
}

// take returns an empty slot that is marked as being written, or nil.
func (c *chunkCache) take() (_ *chunkSlot, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, nil
	}
	if c.file == nil {
		if err = os.MkdirAll(c.dir, 0o700); err == nil {
			c.file, err = os.OpenFile(filepath.Join(c.dir, "chunks"), os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
		}
		if err != nil {
			return nil, err
		}
	}
	if n := len(c.slots); n < c.limit {
		c.slots = append(c.slots, &chunkSlot{at: int64(n) * chunkBytes, writing: true})
		return c.slots[n], nil
	}
	for range 2 * len(c.slots) {
		slot := c.slots[c.hand]
		if c.hand = (c.hand + 1) % len(c.slots); !slot.writing && !slot.used.Swap(false) {
			c.empty(slot)
			slot.writing = true
			return slot, nil
		}
	}
	return nil, nil
}

// empty forgets what a slot holds, if there is one. The caller holds mu.
func (c *chunkCache) empty(slot *chunkSlot) {
	if slot != nil {
		delete(c.byKey, slot.key)
		slot.key = chunkKey{}
		slot.used.Store(false)
	}
}

func (c *chunkCache) forget(key chunkKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.empty(c.byKey[key])
}

// close deletes the file.
func (c *chunkCache) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	clear(c.byKey)
	if c.file == nil {
		return nil
	}
	return errors.Join(c.file.Close(), os.RemoveAll(c.dir))
}

// erase forgets all chunks and empties the file. It reports false while a chunk is being written.
func (c *chunkCache) erase() (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.file == nil || c.closed {
		return true, nil
	}
	if slices.ContainsFunc(c.slots, func(slot *chunkSlot) bool { return slot.writing }) {
		return false, nil
	}
	clear(c.byKey)
	c.slots, c.hand = nil, 0
	return true, c.file.Truncate(0)
}
