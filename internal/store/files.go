package store

import (
	"container/list"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"queend"
	"queend/index"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/platform"
	"queend/segment"
)

// segmentFiles is an LRU cache of open segment files. It keeps at most limit of them open, apart
// from those in use. A pin keeps a file from being deleted whether or not it is open.
type segmentFiles struct {
	dir   *datadir.Dir
	limit int
	log   *slog.Logger

	readFailures rate.Sometimes // limits the log lines of readAhead.fill

	opening sync.Mutex // guards this block; never taken under the state lock
	ended   bool       // no further file may be opened; see Store.EndJobs
	open    map[queend.FileID]*openFile
	recent  list.List // of *openFile, the most recently used first

	index.Pins

	mu           sync.Mutex
	damage       []string               // the first maxDamage errors about damaged files
	damagedFiles map[queend.FileID]bool // false for a file that has only had read errors
	objectFiles  map[queend.FileID]bool // see Objects.findFiles
}

// openFile is a file with its reader.
type openFile struct {
	id    queend.FileID
	f     *os.File
	r     *segment.Reader
	size  int64
	users int
	place *list.Element // nil once evicted; the last user then closes the file
}

// maxOpenSegments bounds the cache. It also uses at most an eighth of the descriptor limit.
const maxOpenSegments = 512

func newSegmentFiles(dir *datadir.Dir, log *slog.Logger) *segmentFiles {
	limit := uint64(maxOpenSegments)
	if files, err := platform.OpenFileLimit(); err == nil {
		limit = min(limit, files/8)
	}
	return &segmentFiles{
		dir: dir, log: log, limit: int(max(limit, 4)), open: map[queend.FileID]*openFile{}, damagedFiles: map[queend.FileID]bool{},
		objectFiles: map[queend.FileID]bool{}, readFailures: rate.Sometimes{Interval: time.Minute},
	}
}

// use calls fn with the reader of a pinned file, opening it if needed.
func (s *segmentFiles) use(id queend.FileID, fn func(*segment.Reader) error) error {
	f, err := s.acquire(id)
	if err == nil {
		defer s.release(f)
		err = fn(f.r)
	}
	return s.noted(id, err)
}

// noted returns the result of reading a file. It keeps a report of damage, and adds the file's name to it.
// It logs the first damage and read error of each file, because some readers continue without failing.
func (s *segmentFiles) noted(id queend.FileID, err error) error {
	if !isUnreadable(err) {
		return err
	}
	if IsDamage(err) {
		err = fmt.Errorf("%s: %w", s.path(id), err)
		s.NoteDamage(err.Error())
	}
	s.mu.Lock()
	wasDamaged, known := s.damagedFiles[id]
	s.damagedFiles[id] = wasDamaged || IsDamage(err)
	s.mu.Unlock()
	switch {
	case IsDamage(err) && !wasDamaged:
		s.log.Error("storage: a segment file is damaged", "error", err)
	case !known:
		s.log.Warn("storage: reading a segment file failed", "error", err)
	}
	return err
}

// isUnreadable reports whether an error is damage, or that of a bad sector. The latter is not reported as damage,
// because a disk that fails for a moment gives the same error.
func isUnreadable(err error) bool {
	failed, ok := errors.AsType[*os.PathError](err)
	return IsDamage(err) || (ok && failed.Op == "read")
}

// isDamaged reports whether a read has found a part of a file unreadable since the start.
func (s *segmentFiles) isDamaged(id queend.FileID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.damagedFiles[id]
	return known
}

// IsDamage reports whether an error means that stored data is damaged or missing.
func IsDamage(err error) bool {
	return errors.Is(err, datadir.ErrDamaged) || errors.Is(err, segment.ErrDamaged)
}

// maxDamage is how many damage reports are kept.
const maxDamage = 16

// NoteDamage keeps a damage report for Health.
func (s *segmentFiles) NoteDamage(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.damage) < maxDamage && !slices.Contains(s.damage, text) {
		s.damage = append(s.damage, text)
	}
}

// Damaged returns the damage that was found since the start.
func (s *segmentFiles) Damaged() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.damage)
}

func (s *segmentFiles) acquire(id queend.FileID) (*openFile, error) {
	s.opening.Lock()
	defer s.opening.Unlock()
	if s.ended {
		return nil, engine.ErrRetired // the next store may have deleted the file
	}
	if f := s.open[id]; f != nil {
		f.users++
		s.recent.MoveToFront(f.place)
		return f, nil
	}
	f, err := s.openFile(id)
	if err != nil {
		return nil, err
	}
	f.users = 1
	f.place = s.recent.PushFront(f)
	s.open[id] = f
	for e := s.recent.Back(); e != nil && s.recent.Len() > s.limit; {
		last := e.Value.(*openFile)
		e = e.Prev()
		if last.users == 0 {
			s.drop(last)
		}
	}
	return f, nil
}

// openFile opens a file. The caller holds opening throughout, which costs two small reads and
// keeps a file from being opened twice.
func (s *segmentFiles) openFile(id queend.FileID) (*openFile, error) {
	path := s.path(id)
	f, err := os.Open(path)
	if err != nil {
		if errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("%w: %w", datadir.ErrDamaged, err)
		}
		return nil, err
	}
	st, err := f.Stat()
	if err == nil {
		var r *segment.Reader
		if r, err = segment.NewReader(f, st.Size()); err == nil {
			if r.File() == id {
				return &openFile{id: id, f: f, r: r, size: st.Size()}, nil
			}
			err = fmt.Errorf("%w: it is segment file %d", datadir.ErrDamaged, r.File())
		}
	}
	_ = f.Close() //nolint:errcheck // only read from
	return nil, fmt.Errorf("segment file %s: %w", path, err)
}

func (s *segmentFiles) release(f *openFile) {
	s.opening.Lock()
	defer s.opening.Unlock()
	f.users--
	if f.place == nil && f.users == 0 {
		_ = f.f.Close() //nolint:errcheck // only read from
	}
}

// drop evicts a file from the cache. The caller holds opening.
func (s *segmentFiles) drop(f *openFile) {
	s.recent.Remove(f.place)
	f.place = nil
	delete(s.open, f.id)
	if f.users == 0 {
		_ = f.f.Close() //nolint:errcheck // only read from
	}
}

// deleteRetired deletes the retired files that are unpinned and whose retirement is synced. It
// calls pace with the bytes that it frees.
func (s *segmentFiles) deleteRetired(synced queend.LSN, pace func(int)) error {
	var errs []error
	for _, id := range s.TakeDeletable(synced) {
		s.closeFile(id)
		if err := datadir.DeleteFile(s.path(id), pace); err != nil && !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
			s.Retire(id, 0)
		}
	}
	return errors.Join(errs...)
}

func (s *segmentFiles) closeFile(id queend.FileID) {
	s.opening.Lock()
	defer s.opening.Unlock()
	if f := s.open[id]; f != nil {
		s.drop(f)
	}
}

// end keeps further files from being opened.
func (s *segmentFiles) end() {
	s.opening.Lock()
	defer s.opening.Unlock()
	s.ended = true
}

// Close closes all open files.
func (s *segmentFiles) Close() {
	s.opening.Lock()
	defer s.opening.Unlock()
	for _, f := range s.open {
		s.drop(f)
	}
}

// read calls fn with the reader of a pinned segment file, or of an object.
func (s *Store) read(id queend.FileID, in intent, fn func(*segment.Reader) error) error {
	if s.Files.InBucket(id) {
		return s.Objects.use(id, in, fn)
	}
	return s.Files.use(id, fn)
}

// ReadIfLocal calls fn with the reader of a segment file or of an object's file. It does nothing for an object that is
// only in the bucket.
func (s *Store) ReadIfLocal(id queend.FileID, fn func(*segment.Reader) error) error {
	s.Files.Pin(id)
	defer s.Files.Unpin(id)
	if s.Files.InBucket(id) {
		return nil
	}
	return s.Files.use(id, fn)
}

// FileRetired marks a file for deletion once the record that retires it is synced. That
// record is the newest in the log. During replay the log is not open yet, and every record
// counts as synced.
func (s *Store) FileRetired(id queend.FileID) {
	s.Files.Retire(id, s.engine.Local.Last())
	delete(s.Merger.lives, id)
}

// RunDropped evicts what is cached of a run that is no longer used.
func (s *Store) RunDropped(run *index.Run) { s.ids.forget(run) }
