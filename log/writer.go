package log

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"queend"
)

// Writer selects how the log writes its files. Both writers produce the same format, and neither
// appends to a generation that it did not create, so the choice may change at every Open.
type Writer uint8

const (
	// WriterAuto is WriterDirect in SyncAlways mode if the system supports it, and otherwise
	// WriterTidwall.
	WriterAuto Writer = iota
	// WriterTidwall appends through github.com/tidwall/wal and the page cache. It works everywhere.
	WriterTidwall
	// WriterDirect overwrites preallocated files with direct I/O, which makes a sync faster. It
	// needs Linux and a file system that supports O_DIRECT.
	WriterDirect
)

// String returns "auto", "tidwall" or "direct".
func (w Writer) String() string {
	if w > WriterDirect {
		return fmt.Sprintf("Writer(%d)", uint8(w))
	}
	return [...]string{"auto", "tidwall", "direct"}[w]
}

// ErrWriter means that Config.Writer names a writer that cannot work on this system.
var ErrWriter = errors.New("the direct writer cannot be used")

// segmentWriter writes the entries of one generation to its segment files. After an error, only
// abandon may be called, because the contents of the files are then unknown.
type segmentWriter interface {
	// open starts writing in dir, which is either empty or the directory written so far under a
	// new name. The first segment's name is durable when it returns.
	open(dir *os.File) error
	// append writes a group as the next entry.
	append(group []byte) error
	// sync makes all entries durable.
	sync() error
	// full reports whether the caller must call sync and then next before it appends again.
	full() bool
	// next continues in a new segment and makes its name durable.
	next() error
	// close syncs and closes the segment.
	close() error
	// abandon releases the segment after a failure.
	abandon()
}

// generationWriter encodes the groups of one generation and passes them to a segmentWriter.
type generationWriter struct {
	segmentWriter
	dir          *os.File // kept open, so that syncing it needs no new descriptor
	number, salt uint64
	bytes        int64 // size of all entries

	entries      uint64     // written so far
	segment      uint64     // index of the first entry in the current segment
	segmentStart int64      // the value of bytes when that segment began
	spans        *spanIndex // may be nil

	buf       []byte
	keepBytes int // the largest buf that is reused
}

// newSalt returns a random number other than 0.
func newSalt() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails: the runtime ends the process instead
	return binary.LittleEndian.Uint64(b[:]) | 1
}

// write appends recs as one group that starts at LSN first. durable is the highest synced LSN.
func (w *generationWriter) write(first, durable queend.LSN, recs [][]byte) error {
	h := header{generation: w.number, salt: w.salt, first: first, durable: durable}
	w.buf = appendGroup(w.buf[:0], h, recs)
	if err := w.append(w.buf); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	if w.spans != nil && len(recs) > 0 {
		w.spans.add(Group{
			Generation: w.number, Offset: w.bytes - w.segmentStart, First: first, Last: first + queend.LSN(len(recs)) - 1,
			length: entrySize(w.buf), body: w.buf[headerBytes:],
		}, w.segment)
	}
	w.entries++
	w.bytes += entrySize(w.buf)
	if cap(w.buf) > w.keepBytes {
		w.buf = nil
	}
	return nil
}

// copy is write for the initial contents of a generation. It also switches segments.
func (w *generationWriter) copy(first, durable queend.LSN, recs [][]byte) error {
	if err := w.write(first, durable, recs); err != nil || !w.full() {
		return err
	}
	if err := w.sync(); err != nil {
		return err
	}
	return w.next()
}

// next continues in a new segment.
func (w *generationWriter) next() error {
	w.segment, w.segmentStart = w.entries+1, w.bytes
	return w.segmentWriter.next()
}

// close syncs and closes the files.
func (w *generationWriter) close() error {
	if err := w.segmentWriter.close(); err != nil {
		return err
	}
	return w.dir.Close()
}

// abandon closes the files after a failure.
func (w *generationWriter) abandon() {
	w.segmentWriter.abandon()
	if w.dir != nil {
		_ = w.dir.Close() //nolint:errcheck // the log has failed already
	}
}

// createGeneration creates a generation that starts at LSN first and returns its writer. durable
// is the highest synced LSN. fill, if set, writes its initial groups.
//
// Creation is atomic: the directory is written and synced under a temporary name, then renamed.
func (l *Log) createGeneration(number uint64, first, durable queend.LSN, fill func(*generationWriter) error) (*generationWriter, error) {
	w := &generationWriter{number: number, salt: newSalt(), segment: 1, spans: l.spans, keepBytes: 2 * l.c.GroupBytes}
	if l.blocks != nil {
		w.segmentWriter = &directWriter{files: &l.files, spares: &l.spares, blocks: l.blocks, segmentBytes: int64(l.c.SegmentBytes)}
	} else {
		w.segmentWriter = &tidwallWriter{files: &l.files, segmentBytes: int64(l.c.SegmentBytes)}
	}
	l.naming.Lock()
	defer l.naming.Unlock()
	if err := w.create(l.files, l.c.Dir, first, durable, fill); err != nil {
		w.abandon()
		return nil, err
	}
	return w, nil
}

// create does the work of createGeneration.
func (w *generationWriter) create(f files, parent string, first, durable queend.LSN, fill func(*generationWriter) error) error {
	path := filepath.Join(parent, numberName(w.number))
	tmp := path + tmpSuffix
	if err := f.step("mkdir", tmp); err != nil {
		return err
	}
	if err := os.Mkdir(tmp, dirPerm); err != nil {
		return err
	}
	if err := w.enter(tmp); err != nil {
		return err
	}
	if err := w.copy(first, durable, nil); err != nil {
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
	if err := f.rename(tmp, path); err != nil {
		return err
	}
	if err := f.syncDir(parent); err != nil {
		return err
	}
	return w.enter(path)
}

// enter opens the generation's directory under its current name.
func (w *generationWriter) enter(path string) error {
	if w.dir != nil {
		if err := w.dir.Close(); err != nil {
			return err
		}
	}
	var err error
	if w.dir, err = os.Open(path); err != nil {
		return err
	}
	return w.open(w.dir)
}
