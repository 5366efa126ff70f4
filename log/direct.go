package log

import (
	"fmt"
	"os"
	"path/filepath"
)

// directWriter is the segmentWriter that overwrites preallocated files (see spares.go) with direct
// I/O. Data that is synced at once and read only at startup gains nothing from the page cache: it
// pays for allocating, filling and writing back pages, and evicts message data. The price is that
// startup always reads the log from disk. A sync is still needed to flush the drive's cache.
type directWriter struct {
	files        *files
	spares       *spares
	blocks       *blockBuffer
	segmentBytes int64

	dir   *os.File
	file  *os.File // the segment being written
	path  string
	size  int64  // file size; bytes after used will be overwritten
	grows bool   // the file was not a spare
	used  int64  // bytes of entries in file
	index uint64 // of the last entry in the generation
	first uint64 // index of the first entry in file
}

func (w *directWriter) open(dir *os.File) error {
	w.dir = dir
	if w.file == nil {
		return w.begin()
	}
	w.path = filepath.Join(dir.Name(), filepath.Base(w.path))
	return nil
}

func (w *directWriter) append(group []byte) error {
	if err := w.files.step("write", w.path); err != nil {
		return err
	}
	end, err := w.blocks.write(w.file, group, w.used)
	if err != nil {
		return err
	}
	if w.index++; w.index-w.first == manyGroups {
		notify(w.spares.wake)
	}
	w.used += entrySize(group)
	w.size = max(w.size, end)
	return nil
}

func (w *directWriter) sync() error {
	if err := w.files.step("sync", w.path); err != nil {
		return err
	}
	if err := SyncData(w.file); err != nil {
		return fmt.Errorf("sync %s: %w", w.path, err)
	}
	return nil
}

// full reports whether the segment has reached its size, or is a growing file while a spare has
// become available.
func (w *directWriter) full() bool {
	return w.used >= w.segmentBytes || w.grows && w.spares.count() > 0
}

func (w *directWriter) next() error {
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
func (w *directWriter) trim() error {
	if err := w.files.step("trim", w.path); err != nil {
		return err
	}
	if err := w.file.Truncate(w.used); err != nil {
		return err
	}
	return w.sync()
}

// begin creates the segment for the next entry, from a spare if possible, and syncs its name.
func (w *directWriter) begin() error {
	w.first = w.index + 1
	w.path, w.used, w.size = filepath.Join(w.dir.Name(), numberName(w.first)), 0, 0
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
	if err := setDirect(w.file); err != nil {
		return err
	}
	return w.files.syncOpenDir(w.dir)
}

func (w *directWriter) close() error {
	finish := w.sync
	if w.grows && w.size > w.used { // a spare keeps its size so that it can be recycled
		finish = w.trim
	}
	if err := finish(); err != nil {
		return err
	}
	return w.file.Close()
}

func (w *directWriter) abandon() {
	if w.file != nil {
		_ = w.file.Close() //nolint:errcheck // the log has failed already
	}
}
