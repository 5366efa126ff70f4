package log

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"queend"
)

// ErrDamaged means that the log has lost durable data.
var ErrDamaged = errors.New("log damaged")

// Damage describes invalid or missing bytes in the log. It wraps ErrDamaged.
type Damage struct {
	File   string
	Offset int64 // bytes from the start of File
	Reason string

	// certain means that no crash can cause this fault, so it cannot be a torn tail.
	certain bool
}

func (d *Damage) Error() string {
	return fmt.Sprintf("%v: %s: byte %d: %s", ErrDamaged, d.File, d.Offset, d.Reason)
}

func (d *Damage) Unwrap() error { return ErrDamaged }

// maxSegment bounds the size of a file read into memory. Config and MaxRecord keep valid segments
// below it.
const maxSegment = 1 << 30

// walker iterates over the groups of one generation, with one whole segment in memory at a time.
type walker struct {
	gen    *generation
	seg    int // index in gen.segments of the segment in data; initially -1
	data   []byte
	pos    int        // where the next entry begins in data
	entry  uint64     // index of the next entry; 0 after resync
	expect queend.LSN // first LSN of the next group; 0 after resync
	bare   bool       // pos is at a group, past its length prefix
}

func newWalker(g *generation) *walker {
	return &walker{gen: g, seg: -1, entry: 1, expect: g.first}
}

// next returns the next group that has records, or io.EOF at the end of the generation. After a
// *Damage error the walker stays at the fault; call resync to skip it.
func (w *walker) next() (Group, error) {
	for {
		if err := w.fill(); err != nil {
			return Group{}, err
		}
		begin := w.pos
		h, body, end, err := w.decode()
		if errors.Is(err, ErrVersion) {
			return Group{}, fmt.Errorf("%s: entry at byte %d: %w", w.file(), begin, err)
		}
		if err != nil {
			return Group{}, w.damage("%v", err)
		}
		if w.expect != 0 && h.first != w.expect {
			d := w.damage("group begins with LSN %d where %d must follow", h.first, w.expect)
			d.certain = true
			return Group{}, d
		}
		w.pos, w.bare, w.expect = end, false, h.last()+1
		if w.entry != 0 {
			w.entry++
		}
		if h.count == 0 {
			continue // the generation's first entry
		}
		return Group{
			Generation: h.generation, File: w.file(), Offset: int64(begin),
			First: h.first, Last: h.last(), Durable: h.durable,
			length: int64(end - begin), body: body,
		}, nil
	}
}

// fill opens further segments until there is data at pos.
func (w *walker) fill() error {
	for w.seg < 0 || w.pos == len(w.data) || w.ended() {
		if w.seg+1 >= len(w.gen.segments) {
			return io.EOF
		}
		if err := w.open(w.seg + 1); err != nil {
			return err
		}
	}
	return nil
}

// ended reports whether pos is at the zero byte that ends the log. Zeros followed by a valid group
// are a hole instead.
func (w *walker) ended() bool {
	return w.seg == len(w.gen.segments)-1 && w.data[w.pos] == 0 && !w.bare &&
		findGroup(w.data, w.pos, w.gen.number, w.gen.salt) < 0
}

// open reads segment i. It returns a *Damage if the segment does not continue the previous one.
func (w *walker) open(i int) error {
	s := w.gen.segments[i]
	w.seg, w.data, w.pos, w.bare = i, nil, 0, false
	if s.size > maxSegment {
		d := w.damage("file of %d bytes is larger than a segment can be", s.size)
		d.certain = true
		return d
	}
	data, err := os.ReadFile(s.path)
	if err != nil {
		return err
	}
	w.data = data
	if w.entry != 0 && w.entry != s.index {
		return w.damage("segment begins with entry %d where %d must follow", s.index, w.entry)
	}
	w.entry = s.index
	return nil
}

// decode verifies the group at pos and returns where it ends in data.
func (w *walker) decode() (h header, body []byte, end int, err error) {
	entry, used := w.data[w.pos:], 0
	if w.bare {
		used = headerBytes + int(readHeader(entry).size) // resync has verified it
		entry = entry[:used]
	} else if entry, used, err = frameEntry(entry); err != nil {
		return header{}, nil, 0, err
	}
	if h, body, err = decodeGroup(entry); err != nil {
		return header{}, nil, 0, err
	}
	if h.generation != w.gen.number || w.gen.salt != 0 && h.salt != w.gen.salt {
		return header{}, nil, 0, fmt.Errorf("group belongs to another generation, numbered %d", h.generation)
	}
	return h, body, w.pos + used, nil
}

// resync skips invalid bytes up to the next valid group and reports whether there is one. It
// resets the expected LSN and entry index.
func (w *walker) resync() (bool, error) {
	w.expect, w.entry = 0, 0
	for {
		if w.seg >= 0 {
			if at := findGroup(w.data, w.pos, w.gen.number, w.gen.salt); at >= 0 {
				w.pos, w.bare = at, true
				return true, nil
			}
		}
		if w.seg+1 >= len(w.gen.segments) {
			w.pos = len(w.data)
			return false, nil
		}
		if err := w.open(w.seg + 1); err != nil && !errors.As(err, new(*Damage)) {
			return false, err
		}
		w.entry = 0
	}
}

// durableLater returns the highest durable LSN in the headers of the remaining valid groups. It
// exhausts the walker.
func (w *walker) durableLater() (queend.LSN, error) {
	var high queend.LSN
	for {
		found, err := w.resync()
		if err != nil || !found {
			return high, err
		}
		h := readHeader(w.data[w.pos:])
		high = max(high, h.durable)
		w.pos += headerBytes + int(h.size)
	}
}

func (w *walker) file() string {
	if w.seg < 0 {
		return filepath.Join(w.gen.path, numberName(1))
	}
	return w.gen.segments[w.seg].path
}

// damage returns a Damage at the walker's position.
func (w *walker) damage(format string, args ...any) *Damage {
	return &Damage{File: w.file(), Offset: int64(w.pos), Reason: fmt.Sprintf(format, args...)}
}
