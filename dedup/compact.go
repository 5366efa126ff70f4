package dedup

import (
	"errors"
	"math"
	"slices"
)

// compactFan is how many generations of a similar size are combined. A higher number rewrites each
// entry less often, and leaves more filters for a lookup to ask.
const compactFan = 4

// Compact rewrites one group of generations, if any is due, and leaves out the entries that have
// expired before now, in microseconds since 1970. It reports whether it found work. Two goroutines
// that call it keep the small generations few while a large one is being rewritten.
//
// It writes no file of more than about room bytes, but always drops generations that have expired
// completely. It calls stop before each read of some ten thousand entries, and gives up with the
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
	return true, x.build(n, sources, func(w *generationWriter) error { return writeMerged(w, sources, keep, stop) })
}

// writeMerged writes the entries of some generations. Of consecutive entries with the same key and
// offset, which come from adding an id again, it keeps the one that expires last.
func writeMerged(w *generationWriter, sources []*diskGeneration, keep uint32, stop func() error) error {
	var held entry
	holding := false
	err := mergeEntries(sources, keep, stop, func(e entry) (err error) {
		switch {
		case holding && e.key == held.key && e.offset == held.offset:
			e.expires = max(e.expires, held.expires)
		case holding:
			err = w.add(held)
		}
		held, holding = e, true
		return err
	})
	if err != nil || !holding {
		return err
	}
	return w.add(held)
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

// dueGenerations returns the newest generations if they have outgrown the one before them, and
// otherwise one whose mean expiry has passed.
func dueGenerations(all []*diskGeneration, keep uint32, maxEntries int) []*diskGeneration {
	from, newer := len(all), 0
	for i := len(all) - 1; i >= 0 && !all[i].busy && newer+all[i].entries <= maxEntries; i-- {
		if newer >= (compactFan-1)*all[i].entries {
			from = i
		}
		newer += all[i].entries
	}
	if from < len(all) {
		return all[from:]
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
	err = mergeEntries([]*diskGeneration{g}, keep, stop, func(entry) error {
		n++
		return nil
	})
	return n, err
}

// mergeEntries passes the entries that expire at or after keep to emit, in key order.
func mergeEntries(sources []*diskGeneration, keep uint32, stop func() error, emit func(entry) error) error {
	var readers []*generationReader
	for _, g := range sources {
		if g.lastExpiry >= keep {
			readers = append(readers, &generationReader{diskGeneration: g, keep: keep, stop: stop})
		}
	}
	for len(readers) > 0 {
		least := 0 // there are too few readers for a heap to pay
		for i, r := range readers {
			if len(r.ahead) == 0 || r.ahead[0].key < readers[least].ahead[0].key {
				least = i
				if len(r.ahead) == 0 {
					break
				}
			}
		}
		var err error
		switch r := readers[least]; {
		case len(r.ahead) > 0:
			err, r.ahead = emit(r.ahead[0]), r.ahead[1:]
		case r.next < r.pages:
			err = r.readAhead()
		default:
			readers = slices.Delete(readers, least, least+1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// generationReader reads the entries of a generation in order.
type generationReader struct {
	*diskGeneration
	keep  uint32
	stop  func() error
	next  int     // the first page that has not been read
	ahead []entry // the entries that have been read and not used

	buf     []byte
	decoded []entry
}

// readPages is how many pages a generationReader holds in memory.
const readPages = 64

func (r *generationReader) readAhead() error {
	if err := r.stop(); err != nil {
		return err
	}
	n := min(r.pages-r.next, readPages)
	r.buf = slices.Grow(r.buf[:0], n*filePageBytes)[:n*filePageBytes]
	if err := r.read(r.buf, r.next); err != nil {
		return err
	}
	r.decoded = r.decoded[:0]
	for p := filePage(r.buf); len(p) > 0; p = p[filePageBytes:] {
		for i := range p.len() {
			if e := p.entry(i); e.expires >= r.keep {
				r.decoded = append(r.decoded, e)
			}
		}
	}
	r.next, r.ahead = r.next+n, r.decoded
	return nil
}
