package log

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/tidwall/wal"
)

// tidwallWriter is the segmentWriter that appends through tidwall/wal. A generation is one log of
// that library, and a group is one of its entries.
//
// The library only appends here. It has no checksums and cannot repair a torn tail, so this
// package reads the files itself and never lets the library open one that survived a crash. It
// does not sync directories, so next does. It truncates by copying, so DropThrough deletes whole
// generations instead. And it is inconsistent after a failed write, so the log then stops.
type tidwallWriter struct {
	files        *files
	segmentBytes int64

	dir   *os.File
	lib   *wal.Log
	batch wal.Batch
	index uint64 // of the last entry
	path  string // the segment that holds it, until next is called
	used  int64  // size of that segment
}

func (w *tidwallWriter) open(dir *os.File) error {
	w.dir = dir
	if w.lib != nil { // the library would create the next segment under the old name
		w.path = filepath.Join(dir.Name(), filepath.Base(w.path))
		if err := w.lib.Close(); err != nil {
			return err
		}
		return w.openLibrary()
	}
	if err := w.openLibrary(); err != nil {
		return err
	}
	return w.next()
}

func (w *tidwallWriter) openLibrary() (err error) {
	w.lib, err = wal.Open(w.dir.Name(), &wal.Options{
		NoSync: true, SegmentSize: int(w.segmentBytes), AllowEmpty: true, DirPerms: dirPerm, FilePerms: filePerm,
	})
	return err
}

func (w *tidwallWriter) append(group []byte) error {
	if err := w.files.step("write", w.path); err != nil {
		return err
	}
	w.index++
	w.used += entrySize(group)
	w.batch.Write(w.index, group)
	return w.lib.WriteBatch(&w.batch)
}

func (w *tidwallWriter) sync() error {
	if err := w.files.step("sync", w.path); err != nil {
		return err
	}
	if err := w.lib.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", w.path, err)
	}
	return nil
}

// full reports whether the library has switched segments. When an entry makes a segment reach its
// size, the library syncs that file and creates the next.
func (w *tidwallWriter) full() bool { return w.used >= w.segmentBytes }

// next syncs the name of the segment that the library has created. It also frees the copies of
// written entries that the library keeps for readers, and the batch, which may have grown large.
func (w *tidwallWriter) next() error {
	w.path, w.used = filepath.Join(w.dir.Name(), numberName(w.index+1)), 0
	w.batch = wal.Batch{}
	if err := w.lib.ClearCache(); err != nil {
		return err
	}
	return w.files.syncOpenDir(w.dir)
}

func (w *tidwallWriter) close() error {
	if err := w.files.step("sync", w.path); err != nil {
		return err
	}
	if err := w.lib.Close(); err != nil {
		return fmt.Errorf("sync and close %s: %w", w.path, err)
	}
	return nil
}

func (w *tidwallWriter) abandon() {
	if w.lib != nil {
		_ = w.lib.Close() //nolint:errcheck // the caller reports the failure that came first
	}
}
