package dedup

import (
	"errors"
	"math"
	"slices"
)

// Higher values of these rewrite each entry less often, and leave more filters for a lookup to ask.
const (
	// compactFan is how many generations of a similar size are combined.
	compactFan = 4
	// maxGenerations is the most generations that compactions leave, however large the index is.
	maxGenerations = 5
)

// Compact rewrites one group of generations, if any is due, and leaves out the entries that have
// expired before now, in microseconds since 1970. It reports whether it found work. Two goroutines
// that call it keep the small generations few while a large one is being rewritten.
//
// It writes no file of more than about room bytes, but always drops generations that have expired
// completely. It calls stop before each read of a few thousand entries, and gives up with the
// error that stop returns.
func (x *Index) Compact(now, room int64, stop func() error) (worked bool, err error) {
	keep := seconds(now)
	sources := x.claim(keep, int(min(room/filePageBytes, math.MaxInt32)*pageLoad))
	if len(sources) == 0 {
		return false, nil
	}
	// Count first, because the number of entries decides the size of the file and of the filter.
	n := 0
	for _, g := range sources {
		live, countErr := g.countLive(keep, stop)
		n += live
		if countErr != nil {
			unused, _ := x.replace(sources, nil, 0)
			return true, errors.Join(countErr, x.remove(unused))
		}
	}
	return true, x.build(n, sources, func(w *generationWriter) error { return mergeEntries(sources, keep, stop, w.add) })
}

// claim marks the generations to compact next as busy, and returns them. They are adjacent.
func (x *Index) claim(keep uint32, maxEntries int) []*diskGeneration {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return nil
	}
	sources := slices.Clone(dueGenerations(x.list(), keep, maxEntries))
	for _, g := range sources {
		g.busy = true
	}
	return sources
}

// Behind reports whether lookups are slow until compactions have caught up, so that these should
// not rest: generations have piled up, or one that is being rewritten has lost most of its filter.
func (x *Index) Behind() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.list()) > 2*maxGenerations || slices.ContainsFunc(x.list(), func(g *diskGeneration) bool {
		return g.busy && g.filter.Load().overfull(g.entries)
	})
}

// outgrown returns the oldest generation that the newer ones have outgrown, followed by those. If
// there is none but too many generations, it takes the one that is closest to being outgrown.
func outgrown(generations []*diskGeneration) (due []*diskGeneration) {
	newer, highest := countEntries(generations), 0.0
	for i, g := range generations {
		newer -= g.entries
		switch ratio := float64(newer) / float64(g.entries); {
		case ratio >= compactFan-1:
			return generations[i:]
		case ratio > highest && len(generations) > maxGenerations:
			due, highest = generations[i:], ratio
		}
	}
	return due
}

// dueGenerations returns some of the newest generations if they are to be combined, and otherwise
// one whose mean expiry has passed.
func dueGenerations(all []*diskGeneration, keep uint32, maxEntries int) []*diskGeneration {
	from := len(all)
	for room := maxEntries; from > 0 && !all[from-1].busy && all[from-1].entries <= room; from-- {
		room -= all[from-1].entries
	}
	if due := outgrown(all[from:]); due != nil {
		return due
	}
	for i, g := range all {
		if !g.busy && (g.lastExpiry < keep || g.meanExpiry < keep && g.entries <= maxEntries) {
			return all[i : i+1]
		}
	}
	return nil
}

// countLive returns how many entries expire at or after keep.
func (g *diskGeneration) countLive(keep uint32, stop func() error) (n int, err error) {
	if g.firstExpiry >= keep {
		return g.entries, nil
	}
	err = mergeEntries([]*diskGeneration{g}, keep, stop, func(some []entry) error {
		n += len(some)
		return nil
	})
	return n, err
}
