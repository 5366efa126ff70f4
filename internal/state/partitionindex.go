package state

import (
	"iter"
	"slices"
	"sync"

	"queend"
)

// PartitionIndex finds partition numbers by the hash of a name or UUID. Its entries hold no pointers, so
// the garbage collector does not scan them, and the caller compares each candidate with the key. The
// hash must have a secret seed, or clients could choose names that collide.
//
// A large index is split into shards by further bits of the hash. It then grows in short steps, without
// needing twice its memory, and has few false candidates.
type PartitionIndex struct {
	small  indexTable               // the entries from before there were shards, which lack those bits
	shards *[indexShards]indexTable // may be nil
	count  int
}

const (
	indexShards  = 256
	maxUnsharded = 2048
)

// tableFor returns the table that takes new entries with a hash.
func (x *PartitionIndex) tableFor(hash uint64) *indexTable {
	if x.shards == nil {
		return &x.small
	}
	return &x.shards[hash%indexShards]
}

// reset empties the index, and makes room for n entries.
func (x *PartitionIndex) reset(n int) {
	*x = PartitionIndex{}
	if n > maxUnsharded {
		x.shards = new([indexShards]indexTable)
		for i := range x.shards {
			x.shards[i].resize(n / indexShards * 7 / 5)
		}
	}
}

// add adds a partition under a hash. It does not check for duplicates.
func (x *PartitionIndex) add(hash uint64, id queend.PartitionID) {
	if x.shards == nil && x.count == maxUnsharded {
		x.shards = new([indexShards]indexTable)
	}
	x.tableFor(hash).add(hash, id)
	x.count++
}

// remove removes a partition that was added under a hash, if there is one.
func (x *PartitionIndex) remove(hash uint64, id queend.PartitionID) {
	if x.tableFor(hash).remove(hash, id) || x.small.remove(hash, id) {
		x.count--
	}
	if x.count == 0 {
		x.shards = nil
	}
}

// all yields the partitions added under a hash, and possibly some others.
func (x *PartitionIndex) all(hash uint64) iter.Seq[queend.PartitionID] {
	return func(yield func(queend.PartitionID) bool) {
		if x.tableFor(hash).each(hash, yield) && x.shards != nil {
			x.small.each(hash, yield)
		}
	}
}

// Len counts the entries.
func (x *PartitionIndex) Len() int { return x.count }

// touch loads the slot of a hash into the processor's cache (see prefetch.go).
func (x *PartitionIndex) touch(hash uint64) int64 {
	t := x.tableFor(hash)
	if len(t.slots) == 0 {
		return 0
	}
	return int64(t.slots[t.home(hash)])
}

// indexFiller adds entries in batches, on another goroutine, because that mostly waits for memory.
type indexFiller struct {
	next, running []indexEntry
	done          sync.WaitGroup
	touched       int64
}

type indexEntry struct {
	index *PartitionIndex
	hash  uint64
	id    queend.PartitionID
}

const fillerBatch = 1 << 16

func (f *indexFiller) add(x *PartitionIndex, hash uint64, id queend.PartitionID) {
	f.next = append(f.next, indexEntry{x, hash, id})
	if len(f.next) == fillerBatch {
		f.done.Wait()
		f.next, f.running = f.running[:0], f.next
		f.done.Go(func() { f.touched += fill(f.running) })
	}
}

// finish must precede any use of the indexes.
func (f *indexFiller) finish() {
	f.done.Wait()
	f.touched += fill(f.next)
}

func fill(entries []indexEntry) (touched int64) {
	for some := range slices.Chunk(entries, 4*PrefetchStep) {
		for _, e := range some {
			touched += e.index.touch(e.hash)
		}
		for _, e := range some {
			e.index.add(e.hash, e.id)
		}
	}
	return touched
}
