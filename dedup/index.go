// Package dedup answers the question of duplicate detection: at which offsets may a partition have
// a transaction id? It knows ids only by their [Hash], so its answers are candidates, and the
// caller compares the id that is stored at each. A stored id is never missed.
//
// [Table] covers the messages that are still in memory, and [Index] those in segment files. Both
// serve all partitions together, so a lookup costs the same however many there are. [Cache] is a
// cache that is bounded in bytes.
package dedup

import (
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
)

// Index is a multimap from hashes to offsets that may be much larger than memory. It consists of a
// few immutable generations, each a file of sorted entries and a Bloom filter in memory. Add makes
// a generation, and Compact combines them and drops expired entries.
//
// The filters rule out most new ids without any I/O. When they outgrow their memory they are
// halved, and more lookups then read one page of a file.
//
// The files are never synced and are of no use to another Index, so the caller must be able to add
// all entries again. An Index is safe for concurrent use.
type Index struct {
	create   func() (File, error)
	maxBytes int
	// OnGrow, if set before the first Add, is told how many bytes the filters are about to take.
	OnGrow func(bytes int)
	factor uint64 // random and odd, see scramble

	// generations is replaced and never changed, so that MayHold needs no lock. Oldest first.
	generations atomic.Pointer[[]*diskGeneration]

	mu       sync.Mutex // guards changes of generations and their filters, and this block
	reserved int        // bytes of filters that are being built
	closed   bool

	reading sync.RWMutex // held by lookups, so that no file is removed under them
}

// File is the storage of one generation. It is written once from the start, and then only read.
type File interface {
	io.Writer
	io.ReaderAt
	// Remove closes and deletes the file.
	Remove() error
}

// ErrClosed is the error of an Index after Close.
var ErrClosed = errors.New("dedup index is closed")

// NewIndex returns an empty index whose filters take at most maxBytes. It calls create for every
// new file. A secret seed keeps clients from choosing ids that crowd one part of a file.
func NewIndex(create func() (File, error), maxBytes int, seed uint64) *Index {
	x := &Index{create: create, maxBytes: maxBytes, factor: seed | 1}
	x.generations.Store(new([]*diskGeneration))
	return x
}

// scramble maps a hash to the key that the generations use. The mapping is one to one.
func (x *Index) scramble(hash uint64) uint64 { return hash * x.factor }

func (x *Index) list() []*diskGeneration { return *x.generations.Load() }

// Add stores the entries of a batch, and empties it.
func (x *Index) Add(b *Batch) error {
	if b.Len() == 0 {
		return nil
	}
	entries := b.take(x.scramble)
	return x.build(len(entries), nil, func(w *generationWriter) error { return sortInPieces(entries, w.add) })
}

// MayHold reports false only if no entry has the hash. It neither reads a file nor waits.
func (x *Index) MayHold(hash uint64) bool {
	key := x.scramble(hash)
	for _, g := range x.list() {
		if g.filter.Load().mayHold(key) {
			return true
		}
	}
	return false
}

// Prefetch loads into the processor's cache what MayHold reads for some hashes. Their cache misses
// then overlap.
func (x *Index) Prefetch(hashes []uint64) {
	var sum uint64
	for _, g := range x.list() {
		if blocks := g.filter.Load().blocks; len(blocks) > 0 {
			for _, hash := range hashes {
				sum += blocks[scale(x.scramble(hash), len(blocks))][0]
			}
		}
	}
	runtime.KeepAlive(sum) // or the compiler would remove the loads
}

// Find appends the candidates under a hash to dst, in no order. They may include expired entries.
func (x *Index) Find(dst []Candidate, hash uint64) ([]Candidate, error) {
	x.reading.RLock()
	defer x.reading.RUnlock()
	return x.find(File.ReadAt, dst, hash)
}

// RulesOut reports true only if no entry has the hash. It never waits, but unlike MayHold it reads
// those files that have a method
//
//	ReadCached(b []byte, at int64) bool
//
// which fills b from memory or reports false. After false the caller asks Find, which also reports
// any error.
func (x *Index) RulesOut(hash uint64) bool {
	if !x.reading.TryRLock() {
		return false
	}
	defer x.reading.RUnlock()
	found, err := x.find(readCached, nil, hash)
	return err == nil && len(found) == 0
}

// find is Find for a caller that holds the reading lock.
func (x *Index) find(readAt readFunc, dst []Candidate, hash uint64) (_ []Candidate, err error) {
	generations := x.list()
	if slices.Equal(generations, closedList) {
		return nil, ErrClosed
	}
	key := x.scramble(hash)
	for _, g := range generations {
		if !g.filter.Load().mayHold(key) {
			continue
		}
		if dst, err = g.find(readAt, dst, key); err != nil {
			return nil, err
		}
	}
	return dst, nil
}

// build writes a generation of at most n entries with fill, and puts it in the place of its
// sources, whose files it removes.
func (x *Index) build(n int, sources []*diskGeneration, fill func(*generationWriter) error) error {
	f := x.reserveFilter(n, sources)
	g, err := writeGeneration(x.create, n, f, fill)
	unused, closed := x.replace(sources, g, f.bytes())
	if closed {
		err = errors.Join(err, ErrClosed)
	}
	return errors.Join(err, x.remove(unused))
}

// replace ends a build, which has failed if g is nil. It returns the generations to remove.
func (x *Index) replace(sources []*diskGeneration, g *diskGeneration, reserved int) (unused []*diskGeneration, closed bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.reserved -= reserved
	for _, source := range sources {
		source.busy = false
	}
	switch {
	case g == nil && !x.closed:
		return nil, false
	case g == nil:
		return sources, true
	case x.closed:
		return append(sources, g), true
	}
	list := slices.Clone(x.list())
	at := len(list)
	if len(sources) > 0 {
		at = slices.Index(list, sources[0])
	}
	if g.entries > 0 {
		list = slices.Replace(list, at, at+len(sources), g)
	} else {
		list, sources = slices.Delete(list, at, at+len(sources)), append(sources, g)
	}
	x.generations.Store(&list)
	return sources, false
}

// remove deletes the files of generations that are no longer listed.
func (x *Index) remove(unused []*diskGeneration) (err error) {
	if len(unused) == 0 {
		return nil
	}
	x.reading.Lock()
	x.reading.Unlock() //nolint:staticcheck // only waits for the lookups that began with the old list
	for _, g := range unused {
		err = errors.Join(err, g.file.Remove())
	}
	return err
}

// Close removes the files. A compaction that is under way removes its own when it ends. After
// Close, MayHold is always true and Find fails.
func (x *Index) Close() error {
	x.mu.Lock()
	var unused []*diskGeneration
	if !x.closed {
		unused = slices.DeleteFunc(slices.Clone(x.list()), func(g *diskGeneration) bool { return g.busy })
	}
	x.closed = true
	x.generations.Store(&closedList)
	x.mu.Unlock()
	return x.remove(unused)
}

// closedList is the list of a closed index. Its only filter rules out nothing.
var closedList = func() []*diskGeneration {
	g := &diskGeneration{}
	g.filter.Store(&filter{})
	return []*diskGeneration{g}
}()

// IndexStats describe the size of an Index.
type IndexStats struct {
	Entries     int
	FilterBytes int // in memory
	FileBytes   int64
}

// Stats returns the current size.
func (x *Index) Stats() (s IndexStats) {
	for _, g := range x.list() {
		s.Entries += g.entries
		s.FilterBytes += g.filter.Load().bytes()
		s.FileBytes += int64(g.pages) * filePageBytes
	}
	return s
}
