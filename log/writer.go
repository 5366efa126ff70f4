package log

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"queend"
)

// writer appends groups to one generation. It must not be used after an error, because the
// contents of its file are then unknown.
type writer struct {
	files        files
	spares       *spares
	direct       *direct // nil for buffered I/O
	dir          string
	open         *os.File // dir, kept open so that syncing it needs no new descriptor
	number, salt uint64
	segmentBytes int64
	keepBytes    int // the largest buf that is reused

	file  *os.File // the segment being written
	path  string
	size  int64  // file size; bytes after used will be overwritten
	grows bool   // the file was not a spare
	used  int64  // bytes of entries in file
	entry uint64 // index of the last entry in the generation
	first uint64 // index of the first entry in file
	bytes int64  // bytes of entries in the generation

	buf []byte
}

// newSalt returns a random number other than 0.
func newSalt() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails: the runtime ends the process instead
	return binary.LittleEndian.Uint64(b[:]) | 1
}

// append writes recs as one group that starts at LSN first. durable is the highest synced LSN.
func (w *writer) append(first, durable queend.LSN, recs [][]byte) error {
	h := header{generation: w.number, salt: w.salt, first: first, durable: durable}
	w.buf = appendEntry(w.buf[:0], h, recs)
	if err := w.files.step("write", w.path); err != nil {
		return err
	}
	end, err := w.write(w.buf)
	if err != nil {
		return fmt.Errorf("write: %w", err)
	}
	if w.entry++; w.entry-w.first == manyGroups {
		w.spares.more()
	}
	w.used += int64(len(w.buf))
	w.bytes += int64(len(w.buf))
	w.size = max(w.size, end)
	if cap(w.buf) > w.keepBytes {
		w.buf = nil
	}
	return nil
}

// write writes an entry after the last one and returns the end of the bytes written.
func (w *writer) write(entry []byte) (end int64, err error) {
	if w.direct != nil {
		return w.direct.write(w.file, entry, w.used)
	}
	if w.used+int64(len(entry)) < w.size {
		entry = append(entry, 0) // end marker; the next entry overwrites it
	}
	n, err := w.file.WriteAt(entry, w.used)
	return w.used + int64(n), err
}

// sync makes everything appended durable.
func (w *writer) sync() error {
	if err := w.files.step("sync", w.path); err != nil {
		return err
	}
	if err := syncData(w.file); err != nil {
		return fmt.Errorf("sync %s: %w", w.path, err)
	}
	return nil
}

// syncData makes the bytes of a file durable, and its size if it grew.
func syncData(f *os.File) error {
	for {
		if err := syscall.Fdatasync(int(f.Fd())); err != syscall.EINTR {
			return err
		}
	}
}

// full reports whether to switch segments: this one has reached its size, or it is a growing file
// and a spare has become available.
func (w *writer) full() bool {
	return w.used >= w.segmentBytes || w.grows && w.spares.count() > 0
}

// next starts a new segment. The current one must be synced.
func (w *writer) next() error {
	if w.size > w.used {
		if err := w.trim(); err != nil {
			return err
		}
	}
	if err := w.file.Close(); err != nil {
		return err
	}
	return w.begin()
}

// trim durably truncates the file after its last entry. Trailing zeros would be a hole in the log
// once another segment follows.
func (w *writer) trim() error {
	if err := w.files.step("trim", w.path); err != nil {
		return err
	}
	if err := w.file.Truncate(w.used); err != nil {
		return err
	}
	return w.sync()
}

// copy appends records copied from an existing log, and switches segments when one is full.
func (w *writer) copy(first, durable queend.LSN, recs [][]byte) error {
	if err := w.append(first, durable, recs); err != nil || !w.full() {
		return err
	}
	if err := w.sync(); err != nil {
		return err
	}
	return w.next()
}

// begin creates the segment for the next entry, from a spare if possible, and syncs its name.
func (w *writer) begin() error {
	w.first = w.entry + 1
	w.path, w.used, w.size = filepath.Join(w.dir, numberName(w.first)), 0, 0
	if err := w.files.step("begin", w.path); err != nil {
		return err
	}
	var err error
	if w.file, err = w.spares.take(w.path); err != nil {
		return err
	}
	if w.grows = w.file == nil; !w.grows {
		w.size = w.segmentBytes
	} else if w.file, err = os.OpenFile(w.path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, filePerm); err != nil {
		return err
	}
	return w.files.syncOpenDir(w.open)
}

// close syncs and closes the files.
func (w *writer) close() error {
	finish := w.sync
	if w.grows && w.size > w.used { // a spare keeps its size so that it can be recycled
		finish = w.trim
	}
	if err := finish(); err != nil {
		return err
	}
	return errors.Join(w.file.Close(), w.open.Close())
}

// abandon closes the files of a writer that has failed.
func (w *writer) abandon() {
	for _, f := range []*os.File{w.file, w.open} {
		if f != nil {
			f.Close()
		}
	}
}

// createGeneration creates a generation that starts at LSN first and returns its writer. durable
// is the highest synced LSN. fill, if set, writes its initial groups.
//
// Creation is atomic: the directory is written and synced under a temporary name, then renamed.
func (l *Log) createGeneration(number uint64, first, durable queend.LSN, fill func(*writer) error) (*writer, error) {
	w := &writer{
		files: l.files, spares: &l.spares, direct: l.direct, number: number, salt: newSalt(),
		segmentBytes: int64(l.c.SegmentBytes), keepBytes: 2 * l.c.GroupBytes,
	}
	if err := w.create(l.c.Dir, first, durable, fill); err != nil {
		w.abandon()
		return nil, err
	}
	return w, nil
}

// create does the work of createGeneration.
func (w *writer) create(dir string, first, durable queend.LSN, fill func(*writer) error) error {
	path := filepath.Join(dir, numberName(w.number))
	w.dir = path + tmpSuffix
	if err := w.files.step("mkdir", w.dir); err != nil {
		return err
	}
	if err := os.Mkdir(w.dir, dirPerm); err != nil {
		return err
	}
	var err error
	if w.open, err = os.Open(w.dir); err != nil {
		return err
	}
	if err := w.begin(); err != nil {
		return err
	}
	if err := w.append(first, durable, nil); err != nil {
		return err
	}
	if fill != nil {
		if err := fill(w); err != nil {
			return err
		}
	}
	if err := w.sync(); err != nil {
		return err
	}
	if err := w.files.rename(w.dir, path); err != nil {
		return err
	}
	if err := w.files.syncDir(dir); err != nil {
		return err
	}
	return w.moved(path)
}

// moved updates the writer after its directory was renamed.
func (w *writer) moved(dir string) error {
	w.dir, w.path = dir, filepath.Join(dir, filepath.Base(w.path))
	open, err := os.Open(dir)
	if err != nil {
		return err
	}
	before := w.open
	w.open = open
	return before.Close()
}
