package dedup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"sync"
	"sync/atomic"
)

// The file of a generation is a hash table that is also sorted by key, so a lookup needs no
// directory in memory, and a compaction reads and writes in order. A key's home page is its share
// of the way through the file. Its entry is there, or in the next page that had room.
//
//	page:   | crc u32 | entries u32 | entry | entry | ... | zeros |
//	entry:  | key u64 | offset u32 | expires u32 |
//
// The crc is the CRC-32C of the rest of the page, starting from the page's number. Only the
// process that wrote a file reads it, so the format has no version.
const (
	filePageBytes = 512
	pageHead      = 8
	entryBytes    = 16
	pageEntries   = (filePageBytes - pageHead) / entryBytes
	// pageLoad is the average number of entries in a page. One page in twelve then overflows.
	pageLoad = 25
	// writePages is how many pages are written at once.
	writePages = 512
)

// ErrDamaged is wrapped by the error for a page that does not read back as it was written.
var ErrDamaged = errors.New("dedup index file is damaged")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// diskGeneration is an immutable part of an Index. Only its filter is ever replaced.
type diskGeneration struct {
	file    File
	filter  atomic.Pointer[filter]
	entries int
	homes   int // pages that are the home of some keys
	pages   int // homes, and the pages into which the last one overflows

	firstExpiry, meanExpiry, lastExpiry uint32

	busy bool // a compaction is reading it; under Index.mu
}

// filePage is a page of a file.
type filePage []byte

func (p filePage) len() int { return int(binary.LittleEndian.Uint32(p[4:])) }

func (p filePage) entry(i int) entry {
	b := p[pageHead+i*entryBytes:][:entryBytes]
	return entry{binary.LittleEndian.Uint64(b), Candidate(binary.LittleEndian.Uint32(b[8:])), binary.LittleEndian.Uint32(b[12:])}
}

// append adds entries for which the page has room.
func (p filePage) append(entries []entry) {
	n := p.len()
	for i, e := range entries {
		b := p[pageHead+(n+i)*entryBytes:][:entryBytes]
		binary.LittleEndian.PutUint64(b, e.key)
		binary.LittleEndian.PutUint32(b[8:], uint32(e.offset))
		binary.LittleEndian.PutUint32(b[12:], e.expires)
	}
	binary.LittleEndian.PutUint32(p[4:], uint32(n+len(entries)))
}

func (p filePage) checksum(number int) uint32 {
	return crc32.Update(uint32(number), castagnoli, p[4:filePageBytes])
}

// readFunc is File.ReadAt or readCached.
type readFunc func(f File, b []byte, at int64) (int, error)

// cachedFile is a File that can be read without waiting.
type cachedFile interface {
	ReadCached(b []byte, at int64) bool
}

var errNotCached = errors.New("not in memory")

func readCached(f File, b []byte, at int64) (int, error) {
	if c, ok := f.(cachedFile); ok && c.ReadCached(b, at) {
		return len(b), nil
	}
	return 0, errNotCached
}

// read fills buf with the pages from a number on, and verifies them.
func (g *diskGeneration) read(readAt readFunc, buf []byte, number int) error {
	if n, err := readAt(g.file, buf, int64(number)*filePageBytes); n < len(buf) {
		return fmt.Errorf("dedup index file: page %d: %w", number, err)
	}
	for p := filePage(buf); len(p) > 0; p, number = p[filePageBytes:], number+1 {
		if binary.LittleEndian.Uint32(p) != p.checksum(number) || uint(p.len()) > pageEntries {
			return fmt.Errorf("%w: page %d", ErrDamaged, number)
		}
	}
	return nil
}

var pageBuffers = sync.Pool{New: func() any { return new([filePageBytes]byte) }}

// find appends the candidates under a key.
func (g *diskGeneration) find(readAt readFunc, dst []Candidate, key uint64) ([]Candidate, error) {
	buf := pageBuffers.Get().(*[filePageBytes]byte)
	defer pageBuffers.Put(buf)
	p := filePage(buf[:])
	for number := scale(key, g.homes); number < g.pages; number++ {
		if err := g.read(readAt, p, number); err != nil {
			return nil, err
		}
		for i := range p.len() {
			switch e := p.entry(i); {
			case e.key > key:
				return dst, nil
			case e.key == key:
				dst = append(dst, e.offset)
			}
		}
		if p.len() < pageEntries {
			break
		}
	}
	return dst, nil
}

// generationWriter writes entries, which must come in key order.
type generationWriter struct {
	*diskGeneration
	buf       []byte // finished pages that are not written yet, then the open one
	expirySum uint64
}

// writeGeneration writes a generation of at most n entries. After an error it leaves no file.
func writeGeneration(create func() (File, error), n int, f *filter, fill func(*generationWriter) error) (*diskGeneration, error) {
	file, err := create()
	if err != nil {
		return nil, err
	}
	g := &diskGeneration{file: file, homes: n/pageLoad + 1, firstExpiry: math.MaxUint32}
	g.filter.Store(f)
	w := &generationWriter{diskGeneration: g, buf: make([]byte, filePageBytes, min(g.homes, writePages)*filePageBytes)}
	if err = fill(w); err == nil {
		err = w.finish()
	}
	if err != nil {
		return nil, errors.Join(err, file.Remove())
	}
	return g, nil
}

func (w *generationWriter) open() filePage { return w.buf[len(w.buf)-filePageBytes:] }

func (w *generationWriter) add(entries []entry) error {
	w.filter.Load().add(entries)
	w.entries += len(entries)
	for _, e := range entries {
		w.firstExpiry, w.lastExpiry = min(w.firstExpiry, e.expires), max(w.lastExpiry, e.expires)
		w.expirySum += uint64(e.expires)
	}
	for {
		n, room := 0, min(pageEntries-w.open().len(), len(entries))
		for n < room && scale(entries[n].key, w.homes) <= w.pages {
			n++
		}
		w.open().append(entries[:n])
		entries = entries[n:]
		if len(entries) == 0 {
			return nil
		}
		if err := w.nextPage(); err != nil {
			return err
		}
	}
}

// nextPage finishes the open page and opens an empty one.
func (w *generationWriter) nextPage() (err error) {
	binary.LittleEndian.PutUint32(w.open(), w.open().checksum(w.pages))
	w.pages++
	if len(w.buf) == cap(w.buf) {
		_, err = w.file.Write(w.buf)
		w.buf = w.buf[:0]
	}
	w.buf = w.buf[:len(w.buf)+filePageBytes]
	clear(w.open())
	return err
}

func (w *generationWriter) finish() error {
	for w.pages < w.homes || w.open().len() > 0 {
		if err := w.nextPage(); err != nil {
			return err
		}
	}
	w.meanExpiry = uint32(w.expirySum / uint64(max(w.entries, 1)))
	_, err := w.file.Write(w.buf[:len(w.buf)-filePageBytes])
	return err
}
