package log

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// spares is the direct writer's pool of preallocated files. A spare has the size of a segment and
// all its blocks on disk, so a commit that overwrites it syncs no metadata. That takes much less
// time and CPU than growing a file (see BenchmarkCommit).
//
// Spares are recycled segments of dropped generations, plus a few zero-filled files. A spare
// starts with a zero byte, which ends the log (see group.go), and every write puts another after
// its entry, so the old contents are never replayed. Open deletes all spares, because a power cut
// can restore a spare's name for a file that is also part of the log.
type spares struct {
	files *files
	dir   string
	size  int64 // bytes per file
	ahead int   // how many to preallocate; 0 disables spares

	mu    sync.Mutex
	free  []string // paths of the available spares
	stuck []string // paths of former spares that could not be deleted
	taken int      // spares requested since the last collect
	made  uint64   // the last file number used
	wake  chan struct{}

	unused *time.Timer // fires surplusLife after the last take or collect
}

const (
	spareDir   = "spare"
	spareChunk = 256 << 10 // bytes per sync; small, so that commits do not wait long for the disk

	// sparePages is the size of each write of zeros. The page cache keeps those pages as a unit: a
	// larger one slows small writes, and a smaller one large writes.
	sparePages = 16 << 10

	// manyGroups is the number of groups in one segment that triggers preallocation. A few large
	// groups are as fast in a growing file, and an idle broker needs no spares.
	manyGroups = 64

	spareRetry = 5 * time.Second // delay after a failed round

	// surplusLife is how long more than spares.ahead are kept while none is taken.
	surplusLife = 30 * time.Second
)

func newSpares(f *files, c *Config) spares {
	return spares{
		files: f, dir: filepath.Join(c.Dir, spareDir), size: int64(c.SegmentBytes), ahead: c.SparesAhead,
		wake: make(chan struct{}, 1), unused: time.NewTimer(surplusLife),
	}
}

func (s *spares) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.free)
}

func (s *spares) bytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(len(s.free)+len(s.stuck)) * s.size
}

// take renames a spare to path and opens it. It returns nil if there is no spare.
func (s *spares) take(path string) (*os.File, error) {
	s.unused.Reset(surplusLife)
	s.mu.Lock()
	s.taken++
	n := len(s.free) - 1
	if n < 0 {
		s.mu.Unlock()
		return nil, nil
	}
	spare := s.free[n]
	s.free = s.free[:n]
	s.mu.Unlock()
	if err := s.files.rename(spare, path); err != nil {
		return nil, err
	}
	// A crash must not restore the old name once the file is part of the log.
	if err := s.files.syncDir(s.dir); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_WRONLY, 0)
}

// fill tops up the pool whenever it is woken, until quit is closed. It passes each round's result
// to report, which may be nil, and retries after a failure. It also deletes the surplus of a quiet log.
func (s *spares) fill(quit <-chan struct{}, run func(func()), report func(error)) {
	if run == nil {
		run = func(round func()) { round() }
	}
	var retry <-chan time.Time
	for {
		quiet := false
		select {
		case <-quit:
			return
		case <-s.wake:
		case <-retry:
		case <-s.unused.C:
			if s.count() <= s.ahead {
				continue
			}
			quiet = true
		}
		var err error
		run(func() {
			err = s.removeStuck()
			if quiet {
				err = errors.Join(err, s.shrink(s.ahead))
			}
			err = errors.Join(err, s.topUp(quit))
		})
		if errors.Is(err, errQuit) {
			return
		}
		retry = nil
		if err != nil {
			retry = time.After(spareRetry)
		}
		if report != nil {
			report(err)
		}
	}
}

var errQuit = errors.New("log is being closed")

func (s *spares) topUp(quit <-chan struct{}) (err error) {
	for err == nil && s.count() < s.ahead {
		err = s.make(quit)
	}
	return err
}

// make adds a spare filled with zeros.
func (s *spares) make(quit <-chan struct{}) error {
	path := s.name()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, filePerm)
	if err != nil {
		return err
	}
	zeros := make([]byte, sparePages)
	for at := int64(0); at < s.size && err == nil; at += sparePages {
		if _, err = f.Write(zeros[:min(s.size-at, sparePages)]); err != nil {
			break
		}
		if (at+sparePages)%spareChunk == 0 || at+sparePages >= s.size {
			err = SyncData(f)
		}
		select {
		case <-quit:
			err = cmp.Or(err, errQuit)
		default:
		}
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, s.remove([]string{path}))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free = append(s.free, path)
	return nil
}

// name returns an unused path for a spare.
func (s *spares) name() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.made++
	return filepath.Join(s.dir, numberName(s.made))
}

// collect recycles the segments of dropped generations and deletes their directories. It keeps as
// many spares as were requested since the last call, and at least s.ahead.
func (s *spares) collect(dirs []string) (err error) {
	defer func() {
		s.unused.Reset(surplusLife)
		if err != nil {
			notify(s.wake) // fill repeats the failed deletions
		}
	}()
	s.mu.Lock()
	want := max(s.taken, s.ahead)
	s.taken = 0
	s.mu.Unlock()
	for _, dir := range dirs {
		if s.ahead > 0 {
			if err := s.recycle(dir, want); err != nil {
				return fmt.Errorf("make spares of %s: %w", dir, err)
			}
		}
		if err := s.files.removeAll(dir); err != nil {
			return err
		}
	}
	return s.shrink(want)
}

// recycle turns full-size segments in dir into spares until the pool has want.
func (s *spares) recycle(dir string, want int) (err error) {
	segments, err := readSegments(dir)
	if err != nil {
		return err
	}
	want -= s.count()
	var fresh []string
	defer func() {
		if err != nil {
			err = errors.Join(err, s.remove(fresh))
		}
	}()
	for _, old := range segments {
		if len(fresh) >= want {
			break
		}
		if old.size < s.size {
			continue
		}
		path := s.name()
		if err := s.blank(old.path); err != nil {
			return err
		}
		if err := s.files.rename(old.path, path); err != nil {
			return err
		}
		fresh = append(fresh, path)
	}
	if len(fresh) == 0 {
		return nil
	}
	// A crash must not restore the old names once the files are part of the log.
	if err := s.files.syncDir(dir); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free = append(s.free, fresh...)
	return nil
}

// shrink removes spares until no more than want are left.
func (s *spares) shrink(want int) error {
	s.mu.Lock()
	want = min(want, len(s.free))
	over := slices.Clone(s.free[want:])
	s.free = s.free[:want]
	s.mu.Unlock()
	return s.remove(over)
}

func (s *spares) removeStuck() error {
	s.mu.Lock()
	stuck := s.stuck
	s.stuck = nil
	s.mu.Unlock()
	return s.remove(stuck)
}

// remove tries to delete every path. It adds those that fail to s.stuck, and returns the first error.
func (s *spares) remove(paths []string) (first error) {
	for _, path := range paths {
		if err := s.files.removeAll(path); err != nil {
			first = cmp.Or(first, err)
			s.mu.Lock()
			s.stuck = append(s.stuck, path)
			s.mu.Unlock()
		}
	}
	return first
}

// blank zeroes a file's first byte and truncates it to the segment size, which its last group may
// have exceeded.
func (s *spares) blank(path string) error {
	if err := s.files.step("blank", path); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	err = f.Truncate(s.size)
	if err == nil {
		_, err = f.WriteAt([]byte{0}, 0)
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
