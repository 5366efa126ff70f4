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

// finder answers where ids and times are, exactly. It is used in rounds: the
// caller plans under the broker's lock; what a question needs from the disk
// is noted and the question answered "not ready"; the caller gives the lock
// up, calls load, and plans again. What was loaded stays with the finder, so
// that a round always gets further, however small the cache is, as long as
// every round asks the same: a question about "now" must keep to one instant.
//
// The questions need the lock, load and release must not have it. A nil
// finder answers from memory alone and notes nothing.
type finder struct {
	b        *Broker
	held     map[idKey]any
	needs    map[idKey]need
	times    map[timeKey]queend.Offset
	timing   map[timeKey]need
	stamps   map[place]int64 // of messages in short runs
	stamping map[place]need
	matches  map[findKey][]segment.Match
	finding  map[findKey]need
	filters  map[*partition]*runFilters
	pinned   []queend.FileID
}

// match is an id that was found.
type match struct {
	found bool
	off   queend.Offset
	id    queend.ID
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

func (b *Broker) newFinder() *finder { return &finder{b: b} }

// release lets the files go that needs had pinned.
func (f *finder) release() {
	f.unpin()
	*f = finder{b: f.b}
}

func (f *finder) unpin() {
	for _, id := range f.pinned {
		f.b.storage.files.unpin(id)
	}
	f.pinned = f.pinned[:0]
}

// reset is release for a finder that is used again: it keeps the memory of its maps.
func (f *finder) reset() {
	f.unpin()
	f.dropNeeds()
	clear(f.held)
	clear(f.times)
	clear(f.stamps)
	clear(f.matches)
	clear(f.filters)
}

// dropNeeds keeps the maps: a survey loads once for every partition.
func (f *finder) dropNeeds() {
	clear(f.needs)
	clear(f.timing)
	clear(f.stamping)
	clear(f.finding)
}

// lookup finds the lowest offset in [lo, hi] whose message has the
// transaction id and is stamped at or after since.
func (f *finder) lookup(p *partition, txn []byte, since int64, lo, hi queend.Offset) (m match, ready bool) {
	w := want(txn, segment.Hash(txn), since)
	if hi-lo < idChunk {
		w.few = idChunk // as most acks ask
	}
	return f.search(p, w, lo, hi)
}

// lookupNew is lookup for an id that most likely is nowhere, of which the caller
// has the hash (segment.Hash).
func (f *finder) lookupNew(p *partition, txn []byte, hash uint64, since int64, lo, hi queend.Offset) (m match, ready bool) {
	return f.search(p, want(txn, hash, since), lo, hi)
}

// wanted is an id that is looked for.
type wanted struct {
	txn   []byte
	hash  uint64
	since int64
	// few is how many ids of a run are compared one by one: reading them is one
	// step, where filter, hashes and ids are three.
	few queend.Offset
	// place is where the id lies in the ranges of runs, if it does.
	place  uint64
	placed bool
}

func want(txn []byte, hash uint64, since int64) wanted {
	w := wanted{txn: txn, hash: hash, since: since, few: fewIDs}
	w.place, w.placed = segment.Place(txn)
	return w
}

// excludedBy reports whether a run surely does not have the id.
func (w *wanted) excludedBy(r *index.Run) bool {
	return w.placed && segment.Range{Low: r.Low, High: r.High}.Excludes(w.place)
}

// fewIDs are so few that they take less room than their filter and hashes.
const fewIDs = 16

func (f *finder) search(p *partition, w wanted, lo, hi queend.Offset) (m match, ready bool) {
	ready = true
	if lo < p.flushed && len(p.runs()) > 0 {
		if m, ready = f.inRuns(p, w, lo, min(hi, p.flushed-1)); !ready || m.found {
			return m, ready
		}
	}
	return f.inTail(p, w, max(lo, p.tailFrom()), hi), true
}

// inTail searches what is in no segment yet. The table may give offsets that
// are flushed by now, or of another id: they are only candidates.
func (f *finder) inTail(p *partition, w wanted, lo, hi queend.Offset) (m match) {
	hi = min(hi, p.inMemory().end-1)
	if lo > hi {
		return m
	}
	if f.b.state.indexTail(p, math.MaxInt); w.placed && w.place > p.tail.top {
		return m
	}
	f.b.state.fresh.Lookup(dedup.Hash(p.id, w.hash), func(off queend.Offset) bool {
		if off < lo || off > hi || m.found && off > m.off {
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
func (f *finder) part(p *partition, r *index.Run, part idPart, chunk uint32) (any, bool) {
	if f == nil {
		return nil, false
	}
	key := keyOf(r, part, chunk)
	v, ok := f.peek(key)
	if !ok {
		f.note(p, r, key)
	}
	return v, ok
}

// peek returns a part that is in memory.
func (f *finder) peek(key idKey) (any, bool) {
	if v, ok := f.held[key]; ok {
		return v, true
	}
	return f.b.storage.ids.get(key)
}

func (f *finder) note(p *partition, r *index.Run, key idKey) {
	if _, ok := f.needs[key]; !ok {
		if f.needs == nil {
			f.needs = map[idKey]need{}
		}
		f.needs[key] = f.need(p, r, key)
	}
}

// need describes a part and pins its file.
func (f *finder) need(p *partition, r *index.Run, key idKey) need {
	if n := len(f.pinned); n == 0 || f.pinned[n-1] != r.File {
		f.b.storage.files.pin(r.File)
		f.pinned = append(f.pinned, r.File)
	}
	return need{key: key, queue: p.q.id, owner: p.id, run: *r}
}

// load reads everything that was noted. Errors wrap segment.ErrDamaged or
// what the system said.
func (f *finder) load() error {
	if f.held == nil {
		f.held, f.times = map[idKey]any{}, map[timeKey]queend.Offset{}
		f.matches, f.stamps = map[findKey][]segment.Match{}, map[place]int64{}
	}
	for key, n := range f.needs {
		part, err := f.b.storage.ids.load(key, func() (part any, size int, err error) {
			err = f.read(n, func(r *segment.Reader) error {
				part, size, err = n.read(r)
				return err
			})
			return part, size, err
		})
		if err != nil {
			return err
		}
		f.held[key] = part
	}
	for key, n := range f.timing {
		if err := f.read(n, func(r *segment.Reader) error {
			off, err := firstInRun(r, &n, key.at)
			f.times[key] = off
			return err
		}); err != nil {
			return err
		}
	}
	for at, n := range f.stamping {
		if err := f.read(n, func(r *segment.Reader) error {
			return r.Stamps(entryOf(n.queue, n.owner, &n.run), at.off, func(first queend.Offset, times []int64) {
				f.stamps[at] = times[at.off-first]
			})
		}); err != nil {
			return err
		}
	}
	for key, n := range f.finding {
		if err := f.read(n, func(r *segment.Reader) error {
			txn := []byte(key.txn)
			all, err := r.Find(entryOf(n.queue, n.owner, &n.run), txn, segment.Hash(txn))
			f.matches[key] = all
			return err
		}); err != nil {
			return err
		}
	}
	f.dropNeeds()
	return nil
}

func (f *finder) read(n need, fn func(*segment.Reader) error) error {
	err := f.b.storage.files.use(n.key.file, fn)
	if err != nil && !errors.Is(err, segment.ErrDamaged) {
		return fmt.Errorf("segment file %d: %w", n.key.file, err)
	}
	return err
}

// waiting reports whether questions were noted since the last load.
func (f *finder) waiting() bool { return len(f.needs)+len(f.timing)+len(f.stamping)+len(f.finding) > 0 }

// planLoading calls step under the lock until it is ready, and in between loads what it
// asked the finder for.
func (b *Broker) planLoading(step func(f *finder) (ready bool)) error {
	return b.newFinder().plan(step)
}

// plan is planLoading with a finder that is used again, and so makes its maps only once.
func (f *finder) plan(step func(f *finder) (ready bool)) error {
	defer f.reset()
	for {
		var ready bool
		f.b.locked(func() { ready = step(f) })
		if ready {
			return nil
		}
		if err := f.load(); err != nil {
			return err
		}
	}
}
