package dedup

import (
	"math"
	"slices"
	"sort"
)

// mergeEntries passes the entries that expire at or after keep to emit, in key order. It sorts one
// range of keys at a time, so an entry costs the same however many sources there are.
func mergeEntries(sources []*diskGeneration, keep uint32, stop func() error, emit func([]entry) error) error {
	var readers []*generationReader
	for _, g := range sources {
		if g.lastExpiry >= keep {
			readers = append(readers, &generationReader{diskGeneration: g, keep: keep, stop: stop})
		}
	}
	var order sorter
	var some []entry
	for {
		through := uint64(math.MaxUint64) // no unread entry has a lower key
		for _, r := range readers {
			if err := r.fill(); err != nil {
				return err
			}
			if len(r.ahead) > 0 {
				through = min(through, r.ahead[len(r.ahead)-1].key)
			}
		}
		some = some[:0]
		for _, r := range readers {
			some = append(some, r.take(through)...)
		}
		if len(some) == 0 {
			return nil
		}
		if err := emit(withoutRepeats(order.sort(some))); err != nil {
			return err
		}
	}
}

// withoutRepeats joins consecutive entries with the same key and offset, which come from adding an
// id again. It keeps the latest expiry. entries must not be empty.
func withoutRepeats(entries []entry) []entry {
	kept := entries[:1]
	for _, e := range entries[1:] {
		if last := &kept[len(kept)-1]; e.key == last.key && e.offset == last.offset {
			last.expires = max(last.expires, e.expires)
		} else {
			kept = append(kept, e)
		}
	}
	return kept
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

// take removes the entries up to and including a key from ahead, and returns them.
func (r *generationReader) take(through uint64) (taken []entry) {
	n := sort.Search(len(r.ahead), func(i int) bool { return r.ahead[i].key > through })
	taken, r.ahead = r.ahead[:n], r.ahead[n:]
	return taken
}

// fill leaves ahead empty only at the end of the generation.
func (r *generationReader) fill() (err error) {
	for err == nil && len(r.ahead) == 0 && r.next < r.pages {
		err = r.readAhead()
	}
	return err
}

func (r *generationReader) readAhead() error {
	if err := r.stop(); err != nil {
		return err
	}
	n := min(r.pages-r.next, readPages)
	r.buf = slices.Grow(r.buf[:0], n*filePageBytes)[:n*filePageBytes]
	if err := r.read(File.ReadAt, r.buf, r.next); err != nil {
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
