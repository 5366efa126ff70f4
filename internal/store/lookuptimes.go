package store

import (
	"cmp"
	"slices"

	"queend"
	"queend/index"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// timesAhead is how many timestamps firstInRun returns at most.
const timesAhead = 16

// firstInRun returns some timestamps of a run, from the first that is at or after a time. If there is none, they begin
// at Last+1. It is a binary search, since timestamps rise with offsets.
func firstInRun(r *segment.Reader, n *runRead, at int64) (found state.Timestamps, err error) {
	e := n.entry()
	found.From = n.run.Last + 1
	for lo := n.run.First; lo < found.From && err == nil; { // the result is in [lo, found.From]
		err = r.Stamps(e, lo+(found.From-lo)/2, func(first queend.Offset, times []int64) {
			i, _ := slices.BinarySearch(times, at)
			if i > 0 {
				lo = first + queend.Offset(i)
			}
			if rest := times[i:]; len(rest) > 0 {
				found.From, found.Times = first+queend.Offset(i), slices.Clone(rest[:min(len(rest), timesAhead)])
			}
		})
	}
	return found, err
}

// manyTimeReads is the number of reads from which those of retention use SequentialReaders.
const manyTimeReads = 32

// loadTimes does the reads that the queries of this file have noted. With an error it returns the one that has failed.
func (l *IDLookup) loadTimes() (failed *runRead, err error) {
	read := l.read
	if l.isForRetention() && len(l.timeReads)+len(l.timestampReads) >= manyTimeReads {
		readers := l.store.Files.Sequential() // it examines neighbouring partitions, whose runs are neighbours too
		defer readers.Release()
		read = l.readThrough(readers)
	}
	for _, key := range inFileOrder(l.timeReads) {
		n := l.timeReads[key]
		if err := read(n, func(r *segment.Reader) error {
			found, err := firstInRun(r, &n, key.at)
			if err == nil {
				l.times[key] = found
			}
			if at, known := found.At(found.From); known { // retention asks for it next
				l.timestamps[state.Address{Partition: n.owner, Offset: found.From}] = at
			}
			return err
		}); err != nil {
			return new(n), err
		}
	}
	for _, at := range inFileOrder(l.timestampReads) {
		n := l.timestampReads[at]
		if err := read(n, func(r *segment.Reader) error {
			return r.Stamps(n.entry(), at.Offset, func(first queend.Offset, times []int64) {
				l.timestamps[at] = times[at.Offset-first]
			})
		}); err != nil {
			return new(n), err
		}
	}
	return nil, nil
}

// inFileOrder returns the keys of some reads, by the positions of their runs.
func inFileOrder[K comparable](reads map[K]runRead) []K {
	type placed struct {
		key K
		pos uint64
	}
	all := make([]placed, 0, len(reads))
	for key, n := range reads {
		all = append(all, placed{key, n.run.Pos})
	}
	slices.SortFunc(all, func(a, b placed) int { return cmp.Compare(a.pos, b.pos) })
	keys := make([]K, len(all))
	for i := range all {
		keys[i] = all[i].key
	}
	return keys
}

// FirstAt returns the first retained offset whose timestamp is at or after t, or p.End.
func (l *IDLookup) FirstAt(p *state.Partition, t int64) (off queend.Offset, ready bool) {
	if l.isForRetention() {
		if off, known := p.Expiring().FirstAt(p.Start, t); known {
			return off, true
		}
	}
	runs := p.Stored()
	if i := max(runs.SinceTime(t), runs.At(p.Start)); i < runs.Len() {
		off, ready = l.firstIn(p, runs.Get(i), t)
		return max(off, p.Start), ready
	}
	return max(p.CurrentTail().FirstAt(t), p.Start), true
}

// isForRetention reports whether the lookup, which may be nil, uses Partition.Expiring.
func (l *IDLookup) isForRetention() bool { return l != nil && l.job == engine.TaskRetention }

// FirstCreatedAt is FirstAt for a wall time: it compares with the createdAt that clients see.
func (s *Store) FirstCreatedAt(l *IDLookup, p *state.Partition, wall int64) (off queend.Offset, ready bool) {
	for span := range s.state.Clock.From(wall) {
		if off, ready = l.FirstAt(p, span.Start); !ready || off == p.End || span.End > p.LastPush {
			return off, ready
		}
		if after, ready := l.FirstAt(p, span.End); !ready || off < after {
			return off, ready
		}
	}
	return p.End, true
}

// firstIn is FirstAt within the run that contains the result.
func (l *IDLookup) firstIn(p *state.Partition, r *index.Run, t int64) (queend.Offset, bool) {
	if l == nil {
		return 0, false
	}
	if r.First == r.Last || l.avoids(r) { // the run ends at or after t
		return r.First, true
	}
	key := timeKey{keyOf(r, 0, 0), t}
	if found, ok := l.times[key]; ok {
		if l.isForRetention() {
			p.KeepExpiring(found)
		}
		return found.From, true
	}
	if part, ok := l.store.ids.get(keyOf(r, partFilter, 0)); ok && part.(*segment.Filter).FirstTime >= t {
		return r.First, true
	}
	if _, ok := l.timeReads[key]; !ok {
		noteRead(&l.timeReads, key, l.newRead(p, r, key.run))
	}
	return 0, false
}

// avoids reports whether the lookup, which may be nil, estimates instead of reading a run.
func (l *IDLookup) avoids(r *index.Run) bool {
	if l == nil || !l.local {
		return false
	}
	_, damaged := l.damaged[keyOf(r, 0, 0)]
	return damaged || state.IsObject(r.File)
}

// TimeAt returns the timestamp of the message at off, which must be retained or have its id on this node.
func (l *IDLookup) TimeAt(p *state.Partition, off queend.Offset) (t int64, ready bool) {
	if l.isForRetention() {
		if t, known := p.Expiring().At(off); known {
			return t, true
		}
	}
	switch {
	case off == p.End-1:
		return p.LastPush, true
	case off >= p.TailFrom():
		return p.Tail.TimeAt(off), true
	}
	if l != nil {
		if t, ready = l.timestamps[state.Address{Partition: p.ID, Offset: off}]; ready {
			return t, true
		}
	}
	runs := p.Stored()
	r := runs.Get(runs.At(off))
	if off < r.First { // it was removed, and lies before the offloaded messages
		r = &p.Runs()[p.Runs().At(off)]
	}
	switch {
	case off == r.Last:
		return r.LastTime, true
	case l.avoids(r):
		t, _ = p.EstimateTimestamp(off)
		return t, true
	case l != nil && r.Last-r.First < fewIDs:
		// A listing of a million small partitions would fill the id cache with entries that are used once.
		noteRead(&l.timestampReads, state.Address{Partition: p.ID, Offset: off}, l.newRead(p, r, keyOf(r, 0, 0)))
		return 0, false
	}
	ids, i, ok := l.chunk(p, r, off)
	if !ok {
		return 0, false
	}
	return ids.Time(i), true
}
