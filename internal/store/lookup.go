package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"queend"
	"queend/dedup"
	"queend/index"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// IDLookup finds messages by transaction id or by time. Its results are exact: filters and hashes
// only select candidates, and the stored id decides.
//
// It works in the rounds of Engine.Plan. A query runs under the state lock. If it needs the disk,
// it notes the read and returns ready false. The caller releases the lock, calls Load, and repeats
// the query. The lookup keeps what it has loaded, so every round makes progress however small the
// cache is, provided that every round makes the same query. A query about the current time must
// therefore use one fixed instant.
//
// FirstAt and TimeAt also work on a nil lookup, which uses memory only.
type IDLookup struct {
	Patience *Patience // for offloaded messages

	job            engine.TaskKind    // see For
	local          bool               // see NewLocalLookup
	tolerant       bool               // see NewTolerantLookup
	damaged        map[idKey]struct{} // the runs that a tolerant lookup could not read
	store          *Store
	parts          map[idKey]any
	partReads      map[idKey]runRead
	times          map[timeKey]state.Timestamps
	timeReads      map[timeKey]runRead
	timestamps     map[state.Address]int64 // of the messages that earlier reads have found
	timestampReads map[state.Address]runRead
	matches        map[findKey][]segment.Match
	findReads      map[idKey]*findRead
	indexReads     map[indexKey]*indexRead
	indexPending   []indexKey
	coldSearched   map[coldKey]queend.Offset // how far a search of many cold runs has come
	pinned         []queend.FileID
	thawed         <-chan struct{} // see WaitsFor
	messages       *MessageLoader  // see Messages
}

// Match is an id that was found.
type Match struct {
	Found  bool
	Offset queend.Offset
	ID     queend.ID
}

// timeKey is a search for the first message of a run at or after a time.
type timeKey struct {
	run idKey
	at  int64
}

// findKey is a search for one transaction id in a run.
type findKey struct {
	run idKey
	txn string
}

// findRead is a search for some transaction ids in a run.
type findRead struct {
	runRead
	txns map[string]struct{}
}

func (s *Store) NewLookup() *IDLookup { return &IDLookup{store: s} }

// NewLookupUntil returns a lookup that waits for the bucket at most until ctx ends.
func (s *Store) NewLookupUntil(ctx context.Context) *IDLookup {
	return &IDLookup{store: s, Patience: &Patience{Context: ctx}}
}

// NewLocalLookup returns a lookup that never reads an object (OS27). For a time within a cold run, FirstAt returns the
// run's first retained offset. TimeAt estimates, and Find searches only the ids that are on this node.
func (s *Store) NewLocalLookup() *IDLookup { return &IDLookup{store: s, local: true} }

// NewTolerantLookup returns a local lookup that also estimates within a run that turns out to be damaged. It is for
// descriptions and for retention, which an estimate only delays. No delivery may depend on its results.
func (s *Store) NewTolerantLookup() *IDLookup {
	return &IDLookup{store: s, local: true, tolerant: true}
}

// Messages returns a loader whose reads Load does too. It is for a plan that seldom needs a whole message.
func (l *IDLookup) Messages() *MessageLoader {
	if l.messages == nil {
		l.messages = l.store.NewLoader(&Patience{Context: context.Background()})
	}
	return l.messages
}

// Release unpins the files of the noted reads, and drops what was loaded.
func (l *IDLookup) Release() {
	l.unpin()
	*l = IDLookup{store: l.store, job: l.job, local: l.local, tolerant: l.tolerant, Patience: l.Patience}
}

func (l *IDLookup) unpin() {
	for _, id := range l.pinned {
		l.store.Files.Unpin(id)
	}
	l.pinned = l.pinned[:0]
}

// reset is Release, but keeps the maps for reuse.
func (l *IDLookup) reset() {
	l.unpin()
	l.clearReads()
	clear(l.parts)
	clear(l.times)
	clear(l.timestamps)
	clear(l.matches)
	clear(l.indexReads)
	clear(l.coldSearched)
	clear(l.damaged)
	l.messages = nil
}

// clearReads forgets the noted reads. It keeps the maps, because a scan may load for every
// partition.
func (l *IDLookup) clearReads() {
	clear(l.partReads)
	clear(l.timeReads)
	clear(l.timestampReads)
	clear(l.findReads)
	l.indexPending = l.indexPending[:0]
	l.thawed = nil
}

// WaitsFor reports whether a queue is frozen (see Engine.Freeze). The plan is then not ready, and Load waits until the
// queue thaws. A nil lookup never waits.
func (l *IDLookup) WaitsFor(q state.QueueKey) bool {
	if l == nil {
		return false
	}
	thawed := l.store.engine.FrozenUntil(q)
	if thawed != nil {
		l.thawed = thawed
	}
	return thawed != nil
}

// AwaitsThaw reports whether Load will wait for a frozen queue.
func (l *IDLookup) AwaitsThaw() bool { return l.thawed != nil }

// Find returns the lowest offset in [lo, hi] whose message has a transaction id and was pushed at
// or after since. It reads objects only for the offsets before p.LocalIDs.
func (l *IDLookup) Find(p *state.Partition, txn []byte, since int64, lo, hi queend.Offset) (m Match, ready bool) {
	w := want(txn, segment.Hash(txn), since)
	if hi-lo < IDChunk {
		w.few = IDChunk // most acks search such a short range
	}
	if len(p.Cold()) > 0 && !l.local && lo < p.LocalIDs() {
		if m, ready = l.inCold(p, &w, lo, min(hi, p.LocalIDs()-1)); !ready || m.Found {
			return m, ready
		}
	}
	return l.search(p, &w, lo, hi, nil)
}

// FindNew is Find for an id that probably does not exist, as in duplicate detection. hash is its
// segment.Hash. It reads no object.
func (l *IDLookup) FindNew(p *state.Partition, txn []byte, hash uint64, since int64, lo, hi queend.Offset) (m Match, ready bool) {
	w, q := want(txn, hash, since), l.store.IDIndex.indexed(p.Queue)
	if q.covers(since) {
		q.used = since + q.window
		return l.search(p, &w, lo, hi, q)
	}
	m, ready = l.search(p, &w, lo, hi, nil)
	if p.Queue.ByName.Len() > widePartitions && p.Flushed == p.First {
		w.searches += 2 // the first flush would make every push read a run, until the index is built
	}
	l.store.IDIndex.demand.note(p.Queue, w.searches-1) // an id that rises with time needs at most one
	return m, ready
}

// PrefetchIDs speeds up FindNew for the ids with these values of dedup.Hash. The caller holds the lock.
func (s *Store) PrefetchIDs(hashes []uint64) {
	s.state.TailIDs.Prefetch(hashes)
	if s.IDIndex.index != nil {
		s.IDIndex.index.Prefetch(hashes)
	}
}

// wanted is an id that is being searched for.
type wanted struct {
	txn   []byte
	hash  uint64
	since int64
	// A run with at most few ids in the range is searched by comparing them directly. That takes
	// one read, while asking the filter first takes several.
	few queend.Offset
	// searches counts the runs that had to be searched, in memory and on disk.
	searches int
	// sortKey is compared with the id ranges of runs. Only UUIDs have one.
	sortKey    uint64
	hasSortKey bool
	// With wantsAll a search ends at no match, and collects them in all.
	wantsAll bool
	all      []Match
}

// endsAt notes a match, and reports whether it ends the search.
func (w *wanted) endsAt(m Match) bool {
	if w.wantsAll {
		w.all = append(w.all, m)
	}
	return !w.wantsAll
}

func want(txn []byte, hash uint64, since int64) wanted {
	w := wanted{txn: txn, hash: hash, since: since, few: fewIDs}
	w.sortKey, w.hasSortKey = segment.Place(txn)
	return w
}

// excludedBy reports whether the id is outside a run's range.
func (w *wanted) excludedBy(r *index.Run) bool {
	return w.hasSortKey && segment.Range{Low: r.Low, High: r.High}.Excludes(w.sortKey)
}

// seemsRandomTo reports whether the id is further below a run's range than a late UUIDv7 can be: 35 years.
func (w *wanted) seemsRandomTo(r *index.Run) bool {
	return w.sortKey < r.Low && r.Low-w.sortKey > 1<<56
}

// fewIDs is the number of ids up to which they take less memory than their filter.
const fewIDs = 16

// search looks in the runs, through the dedup index if q is not nil, and then in the tail.
func (l *IDLookup) search(p *state.Partition, w *wanted, lo, hi queend.Offset, q *indexedQueue) (m Match, ready bool) {
	switch last := min(hi, p.Flushed-1); {
	case lo > last:
		ready = true
	case q != nil:
		m, ready = l.inIndex(q, p, w, lo, last)
	default:
		m, ready = l.inRuns(p, p.Runs(), w, lo, last)
	}
	if !ready || m.Found {
		return m, ready
	}
	return l.inTail(p, w, max(lo, p.TailFrom()), hi), true
}

// inTail searches the tail. State.TailIDs only gives candidates, which may have been flushed or
// belong to another id.
func (l *IDLookup) inTail(p *state.Partition, w *wanted, lo, hi queend.Offset) (m Match) {
	hi = min(hi, p.CurrentTail().End-1)
	if lo > hi {
		return m
	}
	l.store.state.IndexTail(p, math.MaxInt)
	if w.hasSortKey && w.sortKey > p.Tail.MaxKey {
		return m
	}
	l.store.state.TailIDs.Lookup(dedup.Hash(p.ID, w.hash), func(off queend.Offset) bool {
		if off < lo || off > hi || m.Found && off > m.Offset {
			return true
		}
		have := p.Tail.Message(off)
		if x := (Match{true, off, have.ID}); have.Time >= w.since && bytes.Equal(have.TxnID, w.txn) && w.endsAt(x) {
			m = x
		}
		return true
	})
	return m
}

func keyOf(r *index.Run, part idPart, chunk uint32) idKey {
	return idKey{file: r.File, pos: r.Pos, part: part, chunk: chunk}
}

// part returns a part of a run, or notes that it must be read.
func (l *IDLookup) part(p *state.Partition, r *index.Run, part idPart, chunk uint32) (any, bool) {
	if l == nil {
		return nil, false
	}
	key := keyOf(r, part, chunk)
	v, ok := l.peek(key)
	if _, noted := l.partReads[key]; !ok && !noted {
		noteRead(&l.partReads, key, l.newRead(p, r, key))
	}
	return v, ok
}

// peek returns a part that is in memory.
func (l *IDLookup) peek(key idKey) (any, bool) {
	if v, ok := l.parts[key]; ok {
		return v, true
	}
	return l.store.ids.get(key)
}

// noteRead adds a read to one of the maps of a lookup. They are made on first use, because most lookups
// read nothing.
func noteRead[K comparable, V any](reads *map[K]V, key K, read V) {
	if *reads == nil {
		*reads = map[K]V{}
	}
	(*reads)[key] = read
}

// newRead describes a read from a run, and pins its file.
func (l *IDLookup) newRead(p *state.Partition, r *index.Run, key idKey) runRead {
	if n := len(l.pinned); n == 0 || l.pinned[n-1] != r.File {
		l.store.Files.Pin(r.File)
		l.pinned = append(l.pinned, r.File)
	}
	return runRead{key: key, queue: p.Queue.ID, owner: p.ID, run: *r}
}

// Load does the noted reads. The caller must not hold the lock. Errors are as for View.Read.
func (l *IDLookup) Load() error {
	if l.thawed != nil {
		<-l.thawed
		l.thawed = nil
	}
	l.loadIndexReads()
	if l.messages != nil {
		if err := l.messages.Load(); err != nil {
			return err
		}
	}
	if !l.Pending() {
		return nil
	}
	if l.parts == nil {
		l.parts, l.times = map[idKey]any{}, map[timeKey]state.Timestamps{}
		l.matches, l.timestamps = map[findKey][]segment.Match{}, map[state.Address]int64{}
	}
	for key, n := range l.partReads {
		part, err := l.store.ids.load(key, func() (part any, size int, err error) {
			err = l.read(n, func(r *segment.Reader) error {
				part, size, err = n.read(r)
				return err
			})
			return part, size, err
		})
		if err != nil {
			return l.failed(&n, err)
		}
		l.parts[key] = part
	}
	if failed, err := l.loadTimes(); err != nil {
		return l.failed(failed, err)
	}
	for _, n := range l.findReads {
		if err := l.read(n.runRead, func(r *segment.Reader) error {
			txns := slices.Collect(maps.Keys(n.txns))
			all, err := r.FindAll(n.entry(), txns)
			for _, txn := range txns {
				l.matches[findKey{n.key, txn}] = all[txn]
			}
			return err
		}); err != nil {
			return err
		}
	}
	l.clearReads()
	return nil
}

// failed returns the result of Load after a read has failed. A tolerant lookup remembers a damaged run instead, and the
// next round notes the remaining reads again. A run that fails twice is needed by a query that cannot estimate.
func (l *IDLookup) failed(n *runRead, err error) error {
	run := keyOf(&n.run, 0, 0)
	if _, again := l.damaged[run]; again || !l.tolerant || !IsDamage(err) {
		return err
	}
	noteRead(&l.damaged, run, struct{}{})
	l.clearReads()
	return nil
}

func (l *IDLookup) read(n runRead, fn func(*segment.Reader) error) error {
	return namingFile(n.key.file, l.store.read(n.key.file, intent{job: l.job, patience: l.Patience}, fn))
}

// readThrough returns a form of read for many short runs, in the order of their positions.
func (l *IDLookup) readThrough(readers *SequentialReaders) func(runRead, func(*segment.Reader) error) error {
	return func(n runRead, fn func(*segment.Reader) error) error {
		if state.IsObject(n.key.file) {
			return l.read(n, fn)
		}
		return namingFile(n.key.file, readers.use(n.key.file, fn))
	}
}

func namingFile(id queend.FileID, err error) error {
	if err != nil && !errors.Is(err, segment.ErrDamaged) && !IsBucketFailure(err) {
		return fmt.Errorf("segment file %d: %w", id, err)
	}
	return err
}

// LoadedItems counts what the lookup keeps in memory of what it has read.
func (l *IDLookup) LoadedItems() int { return len(l.parts) + len(l.timestamps) }

// Pending reports whether Load has something to read or to wait for.
func (l *IDLookup) Pending() bool {
	reads := len(l.partReads) + len(l.timeReads) + len(l.timestampReads) + len(l.findReads) + len(l.indexPending)
	if l.messages != nil {
		reads += len(l.messages.want)
	}
	return reads > 0 || l.AwaitsThaw()
}

// PlanWithLookup is Engine.Plan for a step that needs only an IDLookup, and no offloaded message.
func (s *Store) PlanWithLookup(step func(lookup *IDLookup) (ready bool)) error {
	return s.NewLocalLookup().Plan(step)
}

// Plan is PlanWithLookup with an existing lookup, which saves allocations in a loop.
func (l *IDLookup) Plan(step func(lookup *IDLookup) (ready bool)) error {
	defer l.reset()
	return l.store.engine.PlanFor(l.job, func() bool { return step(l) }, l.Load)
}

// For makes l the lookup of a background job, and returns it.
func (l *IDLookup) For(job engine.TaskKind) *IDLookup {
	l.job = job
	return l
}
