package store

import (
	"errors"
	"io"

	"queend"
	"queend/segment"
)

// readAheadBytes is the size of a window. A join has two windows for each of up to joinFiles files.
const readAheadBytes = 16 << 10

// sequentialReaders reads the runs of segment files in their order, with one system call for many
// short runs instead of three for each. It is not safe for concurrent use.
type sequentialReaders struct {
	files   *segmentFiles
	readers map[queend.FileID]*segment.Reader
}

func (s *segmentFiles) sequential() *sequentialReaders {
	return &sequentialReaders{s, map[queend.FileID]*segment.Reader{}}
}

// use is like segmentFiles.use.
func (s *sequentialReaders) use(id queend.FileID, fn func(*segment.Reader) error) (err error) {
	if s.readers[id] == nil {
		s.readers[id], err = s.open(id)
	}
	if err == nil {
		err = fn(s.readers[id])
	}
	return s.files.noted(id, err)
}

func (s *sequentialReaders) open(id queend.FileID) (*segment.Reader, error) {
	f, err := s.files.acquire(id)
	if err != nil {
		return nil, err
	}
	defer s.files.release(f)
	return segment.NewReader(&readAhead{file: cachedFile{s.files, id}}, f.size)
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
}

type readWindow struct {
	at    int64
	bytes []byte
}

func (w *readWindow) holds(at int64, n int) bool {
	return at >= w.at && at+int64(n) <= w.at+int64(len(w.bytes))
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
			w.bytes = make([]byte, readAheadBytes)
		}
		n, err := r.file.ReadAt(w.bytes[:readAheadBytes], at)
		w.at, w.bytes = at, w.bytes[:n]
		if n < len(b) || err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
	}
	return copy(b, w.bytes[at-w.at:]), nil
}
