package store

import (
	"bytes"

	"queend"
	"queend/index"
	"queend/internal/state"
	"queend/segment"
)

// runFilters holds the filters of a partition's runs, at the same indexes as the runs.
type runFilters struct {
	runs    []idKey
	filters []*segment.Filter
}

// inRuns searches the runs that overlap [lo, hi] and end at or after w.since. It notes the reads
// for all candidate runs in one pass. A match is final only if no earlier run still awaits a read.
func (l *IDLookup) inRuns(p *state.Partition, w wanted, lo, hi queend.Offset) (m Match, ready bool) {
	runs := p.Runs()
	first := max(runs.At(lo), runs.SinceTime(w.since))
	if first >= len(runs) {
		return m, true
	}
	if l == nil {
		return m, false
	}
	var filters *runFilters // most pushes need none, because the id ranges exclude every run
	ready = true
	for i := first; i < len(runs) && runs[i].First <= hi; i++ {
		r := &runs[i]
		if w.excludedBy(r) {
			continue
		}
		search := l.inChunks
		if min(hi, r.Last)-max(lo, r.First) >= w.few {
			search = l.inRun
			if filters == nil {
				filters = l.filtersOf(p)
			}
			if filter := filters.at(l, p, i); filter == nil {
				ready = false
				continue
			} else if !filter.MayHold(w.txn, w.hash) {
				continue
			}
		}
		got, ok := search(p, r, w, lo, hi)
		if !ok {
			ready = false
		} else if got.Found && ready {
			return got, true
		}
	}
	return m, ready
}

// inChunks searches a short range of a run by comparing its ids.
func (l *IDLookup) inChunks(p *state.Partition, r *index.Run, w wanted, lo, hi queend.Offset) (m Match, ready bool) {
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
			if ids.Time(i) >= w.since {
				return Match{true, ids.Offset(i), ids.ID(i)}, true
			}
		}
		off = ids.Offset(end-1) + 1
	}
	return m, true
}

// inRun searches a run whose filter does not exclude the id. It uses the run's hashes if they are
// cached or can be, and otherwise searches the file for this one id. False positives of the filter
// therefore do not churn a full cache.
func (l *IDLookup) inRun(p *state.Partition, r *index.Run, w wanted, lo, hi queend.Offset) (m Match, ready bool) {
	key := keyOf(r, partHashes, 0)
	part, ok := l.peek(key)
	if !ok {
		if m, ready := l.inFile(r, w, lo, hi); ready {
			return m, true
		}
		if l.store.ids.wantsHashes(r) {
			l.requestPart(p, r, key)
		} else {
			l.requestFind(p, r, w.txn)
		}
		return m, false
	}
	ready = true
	part.(idHashes).each(r.First, w.hash, func(off queend.Offset) bool {
		if off < lo {
			return true
		}
		if off > hi {
			return false
		}
		ids, i, ok := l.chunk(p, r, off)
		if !ok {
			ready = false
			return false
		}
		if ids.Time(i) >= w.since && bytes.Equal(ids.TxnID(i), w.txn) {
			m = Match{true, off, ids.ID(i)}
		}
		return !m.Found
	})
	return m, ready
}

// inFile returns the result of a search in the file, once it is loaded.
func (l *IDLookup) inFile(r *index.Run, w wanted, lo, hi queend.Offset) (m Match, ready bool) {
	all, ready := l.matches[findKey{keyOf(r, 0, 0), string(w.txn)}]
	for _, x := range all {
		if x.Offset >= lo && x.Offset <= hi && x.Time >= w.since {
			return Match{true, x.Offset, x.ID}, true
		}
	}
	return m, ready
}

// requestFind notes a search for one id in a run's file.
func (l *IDLookup) requestFind(p *state.Partition, r *index.Run, txn []byte) {
	key := findKey{keyOf(r, 0, 0), string(txn)}
	if _, ok := l.findReads[key]; ok {
		return
	}
	if l.findReads == nil {
		l.findReads = map[findKey]runRead{}
	}
	l.findReads[key] = l.newRead(p, r, key.run)
}

// filtersOf returns the filters of a partition that this lookup has used so far. A slice is faster
// than the cache, and a large push needs each filter many times.
func (l *IDLookup) filtersOf(p *state.Partition) *runFilters {
	if l.filters == nil {
		l.filters = map[*state.Partition]*runFilters{}
	}
	s := l.filters[p]
	if s == nil {
		s = &runFilters{}
		l.filters[p] = s
	}
	for len(s.runs) < len(p.Runs()) {
		s.runs, s.filters = append(s.runs, idKey{}), append(s.filters, nil)
	}
	return s
}

// at returns the filter of run i, or nil if it must be read first.
func (s *runFilters) at(lookup *IDLookup, p *state.Partition, i int) *segment.Filter {
	r := &p.Runs()[i]
	if s.filters[i] != nil && s.runs[i].file == r.File && s.runs[i].pos == r.Pos {
		return s.filters[i]
	}
	part, ok := lookup.part(p, r, partFilter, 0)
	if !ok {
		return nil
	}
	filter := part.(*segment.Filter)
	s.runs[i], s.filters[i] = keyOf(r, partFilter, 0), filter
	r.Low, r.High = filter.IDs.Low, filter.IDs.High
	return filter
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
