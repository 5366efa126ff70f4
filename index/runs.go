// Package index describes the segment files of one node. [Runs] says which parts of which
// files hold the messages of a partition, [Catalog] lists the live files and how much of
// each is in use, and [Pins] keeps a retired file until its last reader is done.
//
// The package does no I/O. The broker rebuilds all of it from the log and the checkpoints.
package index

import (
	"slices"
	"sort"

	"queend"
)

// Run locates consecutive messages of one partition in a segment file. Invariant: First <= Last,
// and the runs of a partition do not overlap.
type Run struct {
	File        queend.FileID
	First       queend.Offset
	Last        queend.Offset
	PayloadFrom queend.Offset // lower offsets have only their ids
	Pos         uint64        // file position of the run's descriptor
	Size        uint32        // bytes of the descriptor
	Bytes       uint64        // stored bytes of the run
	LastTime    int64         // timestamp of the last message, in microseconds
	// Low and High bound the sort keys of the run's transaction ids (see segment.Place).
	// They are not logged, and are both 0 until the run has been written or read.
	Low, High uint64
}

// Runs lists the runs of one partition in offset order, without gaps.
type Runs []Run

// First returns the lowest offset, or false if there are no runs.
func (r Runs) First() (queend.Offset, bool) {
	if len(r) == 0 {
		return queend.NoOffset, false
	}
	return r[0].First, true
}

// At returns the index of the first run that ends at or after off, or len(r).
func (r Runs) At(off queend.Offset) int {
	return search(len(r), func(i int) bool { return r[i].Last >= off })
}

// search is sort.Search, but tries the first two runs first. Retention usually wants those, and each run that is
// examined costs a cache miss.
func search(n int, reached func(int) bool) int {
	for i := range min(n, 2) {
		if reached(i) {
			return i
		}
	}
	return sort.Search(n, reached)
}

// SinceTime returns the index of the first run whose last message is not older than t, or len(r).
func (r Runs) SinceTime(t int64) int {
	return search(len(r), func(i int) bool { return r[i].LastTime >= t })
}

// Overlapping returns the runs that hold offsets in [from, to]. The result
// aliases r.
func (r Runs) Overlapping(from, to queend.Offset) Runs {
	i := r.At(from)
	j := i
	for j < len(r) && r[j].First <= to {
		j++
	}
	return r[i:j]
}

// Insert appends run. It ignores a run that is not above all others, so replay is idempotent.
func (r Runs) Insert(run Run) Runs {
	if n := len(r); n > 0 && r[n-1].Last >= run.First {
		return r
	}
	if len(r) == cap(r) { // append would double the capacity, and runs can be most of the heap
		r = append(slices.Grow(Runs(nil), len(r)+len(r)/4+1), r...)
	}
	return append(r, run)
}

// Replace returns a copy of r in which run replaces the runs that are in a file listed in gone and
// start at or before run.Last.
func (r Runs) Replace(gone []queend.FileID, run Run) Runs {
	kept := slices.DeleteFunc(slices.Clone(r), func(x Run) bool {
		return x.First <= run.Last && slices.Contains(gone, x.File)
	})
	i := sort.Search(len(kept), func(i int) bool { return kept[i].First >= run.First })
	return slices.Concat(kept[:i], Runs{run}, kept[i:]) // without the capacity of the replaced runs
}
