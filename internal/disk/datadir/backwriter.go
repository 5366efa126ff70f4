package datadir

import (
	"os"
	"syscall"

	"queend/internal/platform"
)

const writeBackChunk = 256 << 10

// BackWriter writes a new file and starts write-back after every chunk, because one large sync at
// the end would delay the log's syncs. After an error the file must be discarded, even if a later
// fsync succeeds.
type BackWriter struct {
	file      *os.File
	At        int64 // bytes written
	started   int64 // bytes whose write-back has started
	pace      func(n int)
	syncRange func(f *os.File, from, length int64) error // platform.WriteBack, except in tests
}

// NewBackWriter calls pace with the size of every write, so that the caller can limit the rate.
func NewBackWriter(f *os.File, pace func(n int)) *BackWriter {
	return &BackWriter{file: f, pace: pace, syncRange: platform.WriteBack}
}

// Write appends to the file.
func (w *BackWriter) Write(b []byte) (int, error) {
	n, err := w.file.Write(b)
	w.At += int64(n)
	for err == nil && w.At-w.started >= writeBackChunk {
		err = w.writeBack()
	}
	w.pace(n)
	return n, err
}

// writeBack waits for the previous chunk to reach the disk and starts the next.
//
// The kernel reports a failed write-back once per open file, to the first call
// that waits for it. When that call is this one, the final fsync succeeds
// although the data is gone, so the error must not be dropped.
func (w *BackWriter) writeBack() error {
	from := max(w.started-writeBackChunk, 0)
	switch err := w.syncRange(w.file, from, w.started+writeBackChunk-from); err {
	case syscall.EINTR:
		return nil // the caller repeats the chunk
	case nil, syscall.ENOSYS, syscall.EOPNOTSUPP, syscall.EPERM:
		// A kernel or a seccomp filter that refuses the call has not waited for
		// anything, so the final fsync still reports every error.
		w.started += writeBackChunk
		return nil
	default:
		return &os.PathError{Op: "sync_file_range", Path: w.file.Name(), Err: err}
	}
}
