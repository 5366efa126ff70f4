package store

import (
	"queend"
	"queend/index"
	"queend/internal/state"
	"queend/segment"
)

// inRuns searches the runs that overlap [lo, hi] and end at or after w.since. It notes the reads
// for all candidate runs in one pass. A match is final only if no earlier run still awaits a read.
func (l *IDLookup) inRuns(p *state.Partition, runs index.Runs, w *wanted, lo, hi queend.Offset) (m Match, ready bool) {
	ready = true
	for i := max(runs.At(lo), runs.SinceTime(w.since)); i < len(runs) && runs[i].First <= hi; i++ {
		r := &runs[i]
		if w.excludedBy(r) {
			if w.seemsRandomTo(r) { // so the run will have to be searched once it is longer
				w.searches++
			}
			continue
		}
		var got Match
		var ok bool
		if min(hi, r.Last)-max(lo, r.First) < w.few {
			got, ok = l.inChunks(p, r, w, lo, hi)
		} else {
			got, ok = l.inRun(p, r, w, lo, hi)
		}
		if ready = ready && ok; ready && got.Found {
			return got, true
		}
		if ok && (!w.excludedBy(r) || w.seemsRandomTo(r)) { // the search may have learned the run's range
			w.searches++
		}
	}
	return m, ready
}

// coldKey is a search for an id in the cold runs of a partition.
type coldKey struct {
	partition queend.PartitionID
	txn       string
	since     int64
	lo        queend.Offset
}

// coldStep is how many cold runs are searched in one round.
const coldStep = 8

// inCold is inRuns for the cold runs. Their filters may exceed any memory, so it takes a few runs at a time, and keeps
// only how far it has come.
func (l *IDLookup) inCold(p *state.Partition, w *wanted, lo, hi queend.Offset) (m Match, ready bool) {
	cold, key := p.Cold(), coldKey{p.ID, string(w.txn), w.since, lo}
	for rest := cold[cold.At(max(lo, l.coldSearched[key])):]; ; rest = rest[coldStep:] {
		if len(rest) <= coldStep || rest[coldStep].First > hi {
			return l.inRuns(p, rest, w, lo, hi)
		}
		if m, ready = l.inRuns(p, rest[:coldStep], w, lo, hi); !ready || m.Found {
			return m, ready
		}
		noteRead(&l.coldSearched, key, rest[coldStep].First)
		for i := range coldStep {
			delete(l.parts, keyOf(&rest[i], partFilter, 0))
			delete(l.parts, keyOf(&rest[i], partChunk, 0))
		}
	}
}

// inChunks searches a short range of a run by comparing its ids.
func (l *IDLookup) inChunks(p *state.Partition, r *index.Run, w *wanted, lo, hi queend.Offset) (m Match, ready bool) {
	for off := max(lo, r.First); off <= min(hi, r.Last); {
		ids, i, ok := l.chunk(p, r, off)
		if !ok {
			return m, false
		}
		if n := r.Last - r.First + 1; w.hasSortKey && r.High == 0 && n <= fewIDs && ids.Len() == int(n) {
			all := ids.Range() // a longer run gets its range from its filter
			r.Low, r.High = all.Low, all.High
		}
		end := min(ids.Len(), i+int(min(hi, r.Last)-off)+1)
		for i = ids.Find(w.txn, i, end); i < end; i = ids.Find(w.txn, i+1, end) {
			if got := (Match{true, ids.Offset(i), ids.ID(i)}); ids.Time(i) >= w.since && w.endsAt(got) {
				return got, true
			}
		}
		off = ids.Offset(end-1) + 1
	}
	return m, true
}

// fruitlessRead is the cost of a false positive of a run's filter, in searches. The push reads a
// file, and leaves the event loop to do so.
const fruitlessRead = 100

// inRun asks the filter of a run, and searches its file if that does not rule the id out.
func (l *IDLookup) inRun(p *state.Partition, r *index.Run, w *wanted, lo, hi queend.Offset) (m Match, ready bool) {
	part, ok := l.part(p, r, partFilter, 0)
	if !ok {
		return m, false
	}
	filter := part.(*segment.Filter)
	r.Low, r.High = filter.IDs.Low, filter.IDs.High
	if !filter.MayHold(w.txn, w.hash) {
		return m, true
	}
	all, ready := l.matches[findKey{keyOf(r, 0, 0), string(w.txn)}]
	if !ready {
		l.requestFind(p, r, w.txn)
		w.searches += 2
	} else if len(all) == 0 {
		w.searches += fruitlessRead
	}
	for _, x := range all {
		got := Match{true, x.Offset, x.ID}
		if x.Offset >= lo && x.Offset <= hi && x.Time >= w.since && w.endsAt(got) {
			return got, true
		}
	}
	return m, ready
}

// requestFind notes a search for an id in a run's file.
func (l *IDLookup) requestFind(p *state.Partition, r *index.Run, txn []byte) {
	key := keyOf(r, 0, 0)
	if l.findReads[key] == nil {
		noteRead(&l.findReads, key, &findRead{l.newRead(p, r, key), map[string]struct{}{}})
	}
	l.findReads[key].txns[string(txn)] = struct{}{}
}

// chunk returns the ids around a flushed offset, and the offset's index in them.
func (l *IDLookup) chunk(p *state.Partition, r *index.Run, off queend.Offset) (*segment.IDs, int, bool) {
	part, ok := l.part(p, r, partChunk, uint32((off-r.First)/IDChunk))
	if !ok {
		return nil, 0, false
	}
	ids := part.(*segment.IDs)
	return ids, int(off - ids.Offset(0)), true
}
