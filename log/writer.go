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

// writer appends groups to one generation. After any error it must not be used
// again: what its file holds is not known then.
type writer struct {
	files        files
	spares       *spares
	direct       *direct // nil: it writes through the page cache
	dir          string
	open         *os.File // dir, to be synced without a new descriptor
	number, salt uint64
	segmentBytes int64
	keepBytes    int // a buffer that grew larger than this is let go

	file  *os.File // the segment being written
	path  string
	size  int64  // bytes it has; those behind used are written over
	grows bool   // it was no spare
	used  int64  // bytes of its entries
	entry uint64 // index of the last entry in the generation
	first uint64 // index of the first entry in file
	bytes int64  // of all entries in the generation

	buf []byte
}

// newSalt returns a random number other than 0.
func newSalt() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails: the runtime ends the process instead
	return binary.LittleEndian.Uint64(b[:]) | 1
}

// append writes one group of recs that begins with LSN first. durable is what is
// synced by now.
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

// write puts an entry behind the last one, and returns how far the file was written.
func (w *writer) write(entry []byte) (end int64, err error) {
	if w.direct != nil {
		return w.direct.write(w.file, entry, w.used)
	}
	if w.used+int64(len(entry)) < w.size {
		entry = append(entry, 0) // ends the log here, until the next entry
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

// full reports whether the next group belongs into another segment: this one has
// its bytes, or it grows with every group although there is a spare that need not.
func (w *writer) full() bool {
	return w.used >= w.segmentBytes || w.grows && w.spares.count() > 0
}

// next begins another segment. The one being written must be synced.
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

// trim cuts the zeros behind the last entry, and syncs: in a segment that another one
// follows they would be a hole in the log.
func (w *writer) trim() error {
	if err := w.files.step("trim", w.path); err != nil {
		return err
	}
	if err := w.file.Truncate(w.used); err != nil {
		return err
	}
	return w.sync()
}

// copy is append for records that were in the log before, which nobody waits for.
func (w *writer) copy(first, durable queend.LSN, recs [][]byte) error {
	if err := w.append(first, durable, recs); err != nil || !w.full() {
		return err
	}
	if err := w.sync(); err != nil {
		return err
	}
	return w.next()
}

// begin makes the segment of the next entry and syncs its name.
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
	if w.grows && w.size > w.used { // a spare keeps its size, to be one again
		finish = w.trim
	}
	if err := finish(); err != nil {
		return err
	}
	return errors.Join(w.file.Close(), w.open.Close())
}

// abandon gives back the descriptors of a writer that failed.
func (w *writer) abandon() {
	for _, f := range []*os.File{w.file, w.open} {
		if f != nil {
			f.Close()
		}
	}
}

// createGeneration makes generation number, which begins with LSN first, and
// returns it ready to append. durable is what is synced by now. fill, when not
// nil, writes groups into it before it counts.
//
// A crash leaves either no generation or a whole one: all is written and synced
// under another name, which then becomes the right one.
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

// moved tells the writer that its directory has another name.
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
