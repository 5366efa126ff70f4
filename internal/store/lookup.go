package store

import (
	"bytes"
	"errors"
	"fmt"
	"math"

	"queend"
	"queend/dedup"
	"queend/index"
	"queend/internal/state"
	"queend/segment"
)

// IDLookup answers where ids and times are, exactly. It is used in rounds: the
// caller plans under the broker's lock; what a question needs from the disk
// is noted and the question answered "not ready"; the caller gives the lock
// up, calls load, and plans again. What was loaded stays with the finder, so
// that a round always gets further, however small the cache is, as long as
// every round asks the same: a question about "now" must keep to one instant.
//
// The questions need the lock, load and release must not have it. A nil
// finder answers from memory alone and notes nothing.
type IDLookup struct {
	store          *Store
	parts          map[idKey]any
	partReads      map[idKey]runRead
	times          map[timeKey]queend.Offset
	timeReads      map[timeKey]runRead
	timestamps     map[state.Address]int64 // of messages in short runs
	timestampReads map[state.Address]runRead
	matches        map[findKey][]segment.Match
	findReads      map[findKey]runRead
	filters        map[*state.Partition]*runFilters
	pinned         []queend.FileID
}

// Match is an id that was found.
type Match struct {
	Found  bool
	Offset queend.Offset
	ID     queend.ID
}

// timeKey asks for the first message of a run stamped at or after a time.
type timeKey struct {
	run idKey
	at  int64
}

// findKey asks where a run has a transaction id.
type findKey struct {
	run idKey
	txn string
}

func (s *Store) NewLookup() *IDLookup { return &IDLookup{store: s} }

// Release lets the files go that needs had pinned.
func (l *IDLookup) Release() {
	l.unpin()
	*l = IDLookup{store: l.store}
}

func (l *IDLookup) unpin() {
	for _, id := range l.pinned {
		l.store.Files.Unpin(id)
	}
	l.pinned = l.pinned[:0]
}

// reset is release for a finder that is used again: it keeps the memory of its maps.
func (l *IDLookup) reset() {
	l.unpin()
	l.clearReads()
	clear(l.parts)
	clear(l.times)
	clear(l.timestamps)
	clear(l.matches)
	clear(l.filters)
}

// clearReads keeps the maps: a survey loads once for every partition.
func (l *IDLookup) clearReads() {
	clear(l.partReads)
	clear(l.timeReads)
	clear(l.timestampReads)
	clear(l.findReads)
}

// Find finds the lowest offset in [lo, hi] whose message has the
// transaction id and is stamped at or after since.
func (l *IDLookup) Find(p *state.Partition, txn []byte, since int64, lo, hi queend.Offset) (m Match, ready bool) {
	w := want(txn, segment.Hash(txn), since)
	if hi-lo < IDChunk {
		w.few = IDChunk // as most acks ask
	}
	return l.search(p, w, lo, hi)
}

// FindNew is lookup for an id that most likely is nowhere, of which the caller
// has the hash (segment.Hash).
func (l *IDLookup) FindNew(p *state.Partition, txn []byte, hash uint64, since int64, lo, hi queend.Offset) (m Match, ready bool) {
	return l.search(p, want(txn, hash, since), lo, hi)
}

// wanted is an id that is looked for.
type wanted struct {
	txn   []byte
	hash  uint64
	since int64
	// few is how many ids of a run are compared one by one: reading them is one
	// step, where filter, hashes and ids are three.
	few queend.Offset
	// sortKey is where the id lies in the ranges of runs, if it does.
	sortKey    uint64
	hasSortKey bool
}

func want(txn []byte, hash uint64, since int64) wanted {
	w := wanted{txn: txn, hash: hash, since: since, few: fewIDs}
	w.sortKey, w.hasSortKey = segment.Place(txn)
	return w
}

// excludedBy reports whether a run surely does not have the id.
func (w *wanted) excludedBy(r *index.Run) bool {
	return w.hasSortKey && segment.Range{Low: r.Low, High: r.High}.Excludes(w.sortKey)
}

// fewIDs are so few that they take less room than their filter and hashes.
const fewIDs = 16

func (l *IDLookup) search(p *state.Partition, w wanted, lo, hi queend.Offset) (m Match, ready bool) {
	ready = true
	if lo < p.Flushed && len(p.Runs()) > 0 {
		if m, ready = l.inRuns(p, w, lo, min(hi, p.Flushed-1)); !ready || m.Found {
			return m, ready
		}
	}
	return l.inTail(p, w, max(lo, p.TailFrom()), hi), true
}

// InTail searches what is in no segment yet. The table may give offsets that
// are flushed by now, or of another id: they are only candidates.
func (l *IDLookup) inTail(p *state.Partition, w wanted, lo, hi queend.Offset) (m Match) {
	hi = min(hi, p.CurrentTail().End-1)
	if lo > hi {
		return m
	}
	if l.store.State.IndexTail(p, math.MaxInt); w.hasSortKey && w.sortKey > p.Tail.MaxKey {
		return m
	}
	l.store.State.TailIDs.Lookup(dedup.Hash(p.ID, w.hash), func(off queend.Offset) bool {
		if off < lo || off > hi || m.Found && off > m.Offset {
			return true
		}
		if have := p.Tail.Message(off); have.Time >= w.since && bytes.Equal(have.TxnID, w.txn) {
			m = Match{true, off, have.ID}
		}
		return true
	})
	return m
}

func keyOf(r *index.Run, part idPart, chunk uint32) idKey {
	return idKey{file: r.File, pos: r.Pos, part: part, chunk: chunk}
}

// part returns a part of a run, or notes that it is needed.
func (l *IDLookup) part(p *state.Partition, r *index.Run, part idPart, chunk uint32) (any, bool) {
	if l == nil {
		return nil, false
	}
	key := keyOf(r, part, chunk)
	v, ok := l.peek(key)
	if !ok {
		l.requestPart(p, r, key)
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

func (l *IDLookup) requestPart(p *state.Partition, r *index.Run, key idKey) {
	if _, ok := l.partReads[key]; !ok {
		if l.partReads == nil {
			l.partReads = map[idKey]runRead{}
		}
		l.partReads[key] = l.newRead(p, r, key)
	}
}

// newRead describes a part and pins its file.
func (l *IDLookup) newRead(p *state.Partition, r *index.Run, key idKey) runRead {
	if n := len(l.pinned); n == 0 || l.pinned[n-1] != r.File {
		l.store.Files.Pin(r.File)
		l.pinned = append(l.pinned, r.File)
	}
	return runRead{key: key, queue: p.Queue.ID, owner: p.ID, run: *r}
}

// Load reads everything that was noted. Errors wrap segment.ErrDamaged or
// what the system said.
func (l *IDLookup) Load() error {
	if l.parts == nil {
		l.parts, l.times = map[idKey]any{}, map[timeKey]queend.Offset{}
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
			return err
		}
		l.parts[key] = part
	}
	for key, n := range l.timeReads {
		if err := l.read(n, func(r *segment.Reader) error {
			off, err := firstInRun(r, &n, key.at)
			l.times[key] = off
			return err
		}); err != nil {
			return err
		}
	}
	for at, n := range l.timestampReads {
		if err := l.read(n, func(r *segment.Reader) error {
			return r.Stamps(EntryOf(n.queue, n.owner, &n.run), at.Offset, func(first queend.Offset, times []int64) {
				l.timestamps[at] = times[at.Offset-first]
			})
		}); err != nil {
			return err
		}
	}
	for key, n := range l.findReads {
		if err := l.read(n, func(r *segment.Reader) error {
			txn := []byte(key.txn)
			all, err := r.Find(EntryOf(n.queue, n.owner, &n.run), txn, segment.Hash(txn))
			l.matches[key] = all
			return err
		}); err != nil {
			return err
		}
	}
	l.clearReads()
	return nil
}

func (l *IDLookup) read(n runRead, fn func(*segment.Reader) error) error {
	err := l.store.Files.use(n.key.file, fn)
	if err != nil && !errors.Is(err, segment.ErrDamaged) {
		return fmt.Errorf("segment file %d: %w", n.key.file, err)
	}
	return err
}

// LoadedItems counts what the lookup keeps in memory of what it has read.
func (l *IDLookup) LoadedItems() int { return len(l.parts) + len(l.timestamps) }

// Pending reports whether questions were noted since the last load.
func (l *IDLookup) Pending() bool {
	return len(l.partReads)+len(l.timeReads)+len(l.timestampReads)+len(l.findReads) > 0
}

// PlanWithLookup calls step under the lock until it is ready, and in between loads what it
// asked the finder for.
func (s *Store) PlanWithLookup(step func(lookup *IDLookup) (ready bool)) error {
	return s.NewLookup().Plan(step)
}

// Plan is PlanWithLookup with a finder that is used again, and so makes its maps only once.
func (l *IDLookup) Plan(step func(lookup *IDLookup) (ready bool)) error {
	defer l.reset()
	return l.store.Plan(func() bool { return step(l) }, l.Load)
}
