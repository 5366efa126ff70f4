package store

import (
	"errors"
	"io"
	"sync"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/segment"
)

// readAheadBytes is the size of a window. A join has two windows for each of up to joinFiles files.
const readAheadBytes = 16 << 10

var readWindows = sync.Pool{New: func() any { return new([readAheadBytes]byte) }}

// SequentialReaders reads the runs of segment files in their order, with one system call for many short runs instead of
// three for each. The runs of a file are in the order of their partitions. It is not safe for concurrent use.
type SequentialReaders struct {
	files   *segmentFiles
	readers map[queend.FileID]*segment.Reader
	buffers []*readAhead
}

// Sequential returns readers that have no file yet.
func (s *segmentFiles) Sequential() *SequentialReaders {
	return &SequentialReaders{files: s, readers: map[queend.FileID]*segment.Reader{}}
}

// Release leaves the windows to other readers. Calling it is optional.
func (s *SequentialReaders) Release() {
	for _, b := range s.buffers {
		b.last.release()
		b.other.release()
	}
}

// maxViewFiles bounds the files that views read through windows, for which no request is charged.
const maxViewFiles = 16

// servesView reports whether a view should read a file through s, which may be nil.
func (s *SequentialReaders) servesView(id queend.FileID) bool {
	if s == nil || state.IsObject(id) {
		return false
	}
	return len(s.readers) < maxViewFiles || s.readers[id] != nil
}

// use is like segmentFiles.use.
func (s *SequentialReaders) use(id queend.FileID, fn func(*segment.Reader) error) (err error) {
	if s.readers[id] == nil {
		s.readers[id], err = s.open(id)
	}
	if err == nil {
		err = fn(s.readers[id])
	}
	return s.files.noted(id, err)
}

func (s *SequentialReaders) open(id queend.FileID) (*segment.Reader, error) {
	f, err := s.files.acquire(id)
	if err != nil {
		return nil, err
	}
	defer s.files.release(f)
	buffer := s.files.readAhead(cachedFile{s.files, id})
	s.buffers = append(s.buffers, buffer)
	return f.r.Through(buffer), nil
}

// cachedFile reads a segment file without keeping it open.
type cachedFile struct {
	files *segmentFiles
	id    queend.FileID
}

func (c cachedFile) ReadAt(b []byte, at int64) (int, error) {
	f, err := c.files.acquire(c.id)
	if err != nil {
		return 0, err
	}
	defer c.files.release(f)
	return f.f.ReadAt(b, at)
}

// readAhead buffers two places of a file, because a reader alternates between runs and the footer.
type readAhead struct {
	file        io.ReaderAt
	last, other readWindow
	files       *segmentFiles // logs the error of a window, which the caller may never get
}

func (s *segmentFiles) readAhead(file io.ReaderAt) *readAhead {
	return &readAhead{file: file, files: s}
}

type readWindow struct {
	at    int64
	bytes []byte
}

func (w *readWindow) holds(at int64, n int) bool {
	return at >= w.at && at+int64(n) <= w.at+int64(len(w.bytes))
}

func (w *readWindow) release() {
	if w.bytes != nil {
		readWindows.Put((*[readAheadBytes]byte)(w.bytes[:readAheadBytes]))
	}
	*w = readWindow{}
}

func (r *readAhead) ReadAt(b []byte, at int64) (int, error) {
	if len(b) > readAheadBytes/4 {
		return r.file.ReadAt(b, at)
	}
	w := &r.last
	if !w.holds(at, len(b)) {
		r.last, r.other = r.other, r.last
	}
	if !w.holds(at, len(b)) {
		if w.bytes == nil {
			w.bytes = readWindows.Get().(*[readAheadBytes]byte)[:]
		}
		return r.fill(w, b, at)
	}
	return copy(b, w.bytes[at-w.at:]), nil
}

// fill is ReadAt for bytes with which a window begins anew.
func (r *readAhead) fill(w *readWindow, b []byte, at int64) (int, error) {
	n, err := r.file.ReadAt(w.bytes[:readAheadBytes], at)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, engine.ErrRetired) {
		r.files.readFailures.Do(func() { r.files.log.Warn("storage: reading ahead in a file failed", "error", err) })
	}
	w.at, w.bytes = at, w.bytes[:n]
	if copy(b, w.bytes) < len(b) { // a bad sector in the window must fail only the runs that lie in it
		return r.file.ReadAt(b, at)
	}
	return len(b), nil
}
