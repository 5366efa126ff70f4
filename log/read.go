package log

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"queend"
)

// ErrDropped is returned by ReadFrom for a record that the log no longer offers.
var ErrDropped = errors.New("record was dropped")

// ReadFrom passes the durable records from LSN from on to visit, in order, until visit returns
// false. A slice is valid only until visit returns. It needs Config.Readable, and offers the
// records that Open replayed or that were appended since, until DropThrough removes them.
//
// It reads about 64 KiB or one larger record at a time and verifies its checksum. It may run
// concurrently with all other methods and does not wait for a commit. Invalid or missing bytes
// give an error that wraps ErrDamaged.
func (l *Log) ReadFrom(from queend.LSN, visit func(lsn queend.LSN, rec []byte) bool) error {
	if l.spans == nil {
		return errors.New("log: ReadFrom needs Config.Readable")
	}
	r := spanReader{dir: l.c.Dir}
	for durable := l.Durable(); from <= durable; {
		groups, err := r.readAt(l.spans, from)
		if err != nil {
			return fmt.Errorf("log: read LSN %d: %w", from, err)
		}
		for _, g := range groups {
			for lsn, rec := range g.Records() {
				if lsn < from {
					continue
				}
				if lsn > durable || !visit(lsn, rec) {
					return nil
				}
				from++
			}
		}
	}
	return nil
}

// spanReader reads spans into one buffer, so each read invalidates the groups of the previous one.
type spanReader struct {
	dir    string
	data   []byte
	groups []Group
}

// readAt returns the groups of the span that holds lsn.
func (r *spanReader) readAt(x *spanIndex, lsn queend.LSN) ([]Group, error) {
	s, ok := x.find(lsn)
	if !ok {
		return nil, ErrDropped
	}
	path := filepath.Join(r.dir, numberName(s.generation), numberName(s.segment))
	err := r.load(path, s)
	if err == nil {
		err = r.decode(path, s)
	}
	if err != nil {
		// DropThrough removes a span from the index before it deletes or recycles the file.
		if _, ok := x.find(lsn); !ok {
			return nil, ErrDropped
		}
		return nil, err
	}
	return r.groups, nil
}

// load reads the bytes of s.
func (r *spanReader) load(path string, s span) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return &Damage{File: path, Reason: "file is missing"}
	}
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read from
	r.data = slices.Grow(r.data[:0], int(s.length))[:s.length]
	n, err := f.ReadAt(r.data, s.offset)
	if err == io.EOF {
		return &Damage{File: path, Offset: s.offset + int64(n), Reason: "file is cut off"}
	}
	return err
}

// decode verifies the bytes of s and splits them into groups.
func (r *spanReader) decode(path string, s span) error {
	r.groups = r.groups[:0]
	if s.part {
		if crc32.Checksum(r.data, castagnoli) != s.sum {
			return &Damage{File: path, Offset: s.offset, Reason: "checksum of records does not match"}
		}
		r.groups = append(r.groups, Group{First: s.first, Last: s.last, body: r.data})
		return nil
	}
	w := walker{gen: &generation{number: s.generation}, data: r.data}
	for next := s.first; next <= s.last; {
		h, body, end, err := w.decode()
		if err == nil && h.first != next {
			err = fmt.Errorf("group begins with LSN %d where %d must follow", h.first, next)
		}
		if err != nil {
			return &Damage{File: path, Offset: s.offset + int64(w.pos), Reason: err.Error()}
		}
		r.groups = append(r.groups, Group{First: h.first, Last: h.last(), body: body})
		w.pos, next = end, h.last()+1
	}
	return nil
}
