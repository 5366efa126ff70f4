package store

import (
	"queend/index"
	"queend/internal/state"
)

// noteRuns notes of runs that were just announced, by a flush or else by a merge, which
// ids they hold and whether merging them would be of use. It is not logged: after a start
// the ids are learned when they are first asked for.
func (s *Store) noteRuns(placed []state.PartitionRun, flushed bool) {
	for k := range placed {
		p, from := s.State.Partitions.Get(placed[k].Partition), &placed[k].Run
		if p == nil {
			continue
		}
		runs := p.Runs()
		i := runs.At(from.First)
		if i == len(runs) || runs[i].File != from.File || runs[i].Pos != from.Pos {
			continue
		}
		runs[i].Low, runs[i].High = from.Low, from.High
		if isWhole(runs, i) || flushed && isAlone(runs, i) {
			s.State.Catalog.Files[from.File].Whole++
		}
	}
}

// isAlone reports whether a merge would not join a run of a flush to the one before it,
// as in partitions that are written once, or seldom. For the run of a merge it cannot
// tell: files that merges have made are merged again, however many came between them.
func isAlone(runs index.Runs, i int) bool {
	return i == 0 || runs[i-1].File+MergeFan <= runs[i].File
}

// wholeRun is the size from which on a run has so many blocks that reading it is no
// slower than reading a part of a longer one.
const wholeRun = 64 << 10

// isWhole reports whether a merge would make nothing of a run better: it is long, and
// its ids follow those of the run before it, so that hardly any id has to be looked for
// in both.
func isWhole(runs index.Runs, i int) bool {
	r := &runs[i]
	if r.Bytes < wholeRun || r.High == 0 {
		return false
	}
	if i == 0 {
		return true
	}
	before := &runs[i-1]
	return before.High != 0 && r.Low > before.Low/2+before.High/2
}
