package broker

import (
	"bytes"
	"errors"
	"fmt"
	"math"

	"queend"
	"queend/dedup"
	"queend/index"
	"queend/segment"
)

// idLookup answers where ids and times are, exactly. It is used in rounds: the
// caller plans under the broker's lock; what a question needs from the disk
// is noted and the question answered "not ready"; the caller gives the lock
// up, calls load, and plans again. What was loaded stays with the finder, so
// that a round always gets further, however small the cache is, as long as
// every round asks the same: a question about "now" must keep to one instant.
//
// The questions need the lock, load and release must not have it. A nil
// finder answers from memory alone and notes nothing.
type idLookup struct {
	store          *storage
	parts          map[idKey]any
	partReads      map[idKey]runRead
	times          map[timeKey]queend.Offset
	timeReads      map[timeKey]runRead
	timestamps     map[address]int64 // of messages in short runs
	timestampReads map[address]runRead
	matches        map[findKey][]segment.Match
	findReads      map[findKey]runRead
	filters        map[*partition]*runFilters
	pinned         []queend.FileID
}

// match is an id that was found.
type match struct {
	found  bool
	offset queend.Offset
	id     queend.ID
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

func (s *storage) newLookup() *idLookup { return &idLookup{store: s} }

// release lets the files go that needs had pinned.
func (l *idLookup) release() {
	l.unpin()
	*l = idLookup{store: l.store}
}

func (l *idLookup) unpin() {
	for _, id := range l.pinned {
		l.store.files.Unpin(id)
	}
	l.pinned = l.pinned[:0]
}

// reset is release for a finder that is used again: it keeps the memory of its maps.
func (l *idLookup) reset() {
	l.unpin()
	l.clearReads()
	clear(l.parts)
	clear(l.times)
	clear(l.timestamps)
	clear(l.matches)
	clear(l.filters)
}

// clearReads keeps the maps: a survey loads once for every partition.
func (l *idLookup) clearReads() {
	clear(l.partReads)
	clear(l.timeReads)
	clear(l.timestampReads)
	clear(l.findReads)
}

// find finds the lowest offset in [lo, hi] whose message has the
// transaction id and is stamped at or after since.
func (l *idLookup) find(p *partition, txn []byte, since int64, lo, hi queend.Offset) (m match, ready bool) {
	w := want(txn, segment.Hash(txn), since)
	if hi-lo < idChunk {
		w.few = idChunk // as most acks ask
	}
	return l.search(p, w, lo, hi)
}

// findNew is lookup for an id that most likely is nowhere, of which the caller
// has the hash (segment.Hash).
func (l *idLookup) findNew(p *partition, txn []byte, hash uint64, since int64, lo, hi queend.Offset) (m match, ready bool) {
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

func (l *idLookup) search(p *partition, w wanted, lo, hi queend.Offset) (m match, ready bool) {
	ready = true
	if lo < p.flushed && len(p.runs()) > 0 {
		if m, ready = l.inRuns(p, w, lo, min(hi, p.flushed-1)); !ready || m.found {
			return m, ready
		}
	}
	return l.inTail(p, w, max(lo, p.tailFrom()), hi), true
}

// inTail searches what is in no segment yet. The table may give offsets that
// are flushed by now, or of another id: they are only candidates.
func (l *idLookup) inTail(p *partition, w wanted, lo, hi queend.Offset) (m match) {
	hi = min(hi, p.currentTail().end-1)
	if lo > hi {
		return m
	}
	if l.store.state.indexTail(p, math.MaxInt); w.hasSortKey && w.sortKey > p.tail.maxKey {
		return m
	}
	l.store.state.tailIDs.Lookup(dedup.Hash(p.id, w.hash), func(off queend.Offset) bool {
		if off < lo || off > hi || m.found && off > m.offset {
			return true
		}
		if have := p.tail.message(off); have.Time >= w.since && bytes.Equal(have.TxnID, w.txn) {
			m = match{true, off, have.ID}
		}
		return true
	})
	return m
}

func keyOf(r *index.Run, part idPart, chunk uint32) idKey {
	return idKey{file: r.File, pos: r.Pos, part: part, chunk: chunk}
}

// part returns a part of a run, or notes that it is needed.
func (l *idLookup) part(p *partition, r *index.Run, part idPart, chunk uint32) (any, bool) {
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
func (l *idLookup) peek(key idKey) (any, bool) {
	if v, ok := l.parts[key]; ok {
		return v, true
	}
	return l.store.ids.get(key)
}

func (l *idLookup) requestPart(p *partition, r *index.Run, key idKey) {
	if _, ok := l.partReads[key]; !ok {
		if l.partReads == nil {
			l.partReads = map[idKey]runRead{}
		}
		l.partReads[key] = l.newRead(p, r, key)
	}
}

// newRead describes a part and pins its file.
func (l *idLookup) newRead(p *partition, r *index.Run, key idKey) runRead {
	if n := len(l.pinned); n == 0 || l.pinned[n-1] != r.File {
		l.store.files.Pin(r.File)
		l.pinned = append(l.pinned, r.File)
	}
	return runRead{key: key, queue: p.queue.id, owner: p.id, run: *r}
}

// load reads everything that was noted. Errors wrap segment.ErrDamaged or
// what the system said.
func (l *idLookup) load() error {
	if l.parts == nil {
		l.parts, l.times = map[idKey]any{}, map[timeKey]queend.Offset{}
		l.matches, l.timestamps = map[findKey][]segment.Match{}, map[address]int64{}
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
			return r.Stamps(entryOf(n.queue, n.owner, &n.run), at.offset, func(first queend.Offset, times []int64) {
				l.timestamps[at] = times[at.offset-first]
			})
		}); err != nil {
			return err
		}
	}
	for key, n := range l.findReads {
		if err := l.read(n, func(r *segment.Reader) error {
			txn := []byte(key.txn)
			all, err := r.Find(entryOf(n.queue, n.owner, &n.run), txn, segment.Hash(txn))
			l.matches[key] = all
			return err
		}); err != nil {
			return err
		}
	}
	l.clearReads()
	return nil
}

func (l *idLookup) read(n runRead, fn func(*segment.Reader) error) error {
	err := l.store.files.use(n.key.file, fn)
	if err != nil && !errors.Is(err, segment.ErrDamaged) {
		return fmt.Errorf("segment file %d: %w", n.key.file, err)
	}
	return err
}

// loadedItems counts what the lookup keeps in memory of what it has read.
func (l *idLookup) loadedItems() int { return len(l.parts) + len(l.timestamps) }

// pending reports whether questions were noted since the last load.
func (l *idLookup) pending() bool {
	return len(l.partReads)+len(l.timeReads)+len(l.timestampReads)+len(l.findReads) > 0
}

// planWithLookup calls step under the lock until it is ready, and in between loads what it
// asked the finder for.
func (s *storage) planWithLookup(step func(lookup *idLookup) (ready bool)) error {
	return s.newLookup().plan(step)
}

// plan is planWithLookup with a finder that is used again, and so makes its maps only once.
func (l *idLookup) plan(step func(lookup *idLookup) (ready bool)) error {
	defer l.reset()
	return l.store.plan(func() bool { return step(l) }, l.load)
}
