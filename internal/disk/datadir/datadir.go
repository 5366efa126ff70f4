package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"queend"
	"queend/internal/platform"
)

// ErrDamaged means that a data directory has lost acknowledged data. Nothing in it was changed.
var ErrDamaged = errors.New("data directory is damaged")

// ErrFormat means that a directory has a later format version.
var ErrFormat = errors.New("data directory was written by a newer version of queend")

// Dir is a data directory. One that Open returned is locked until Close.
type Dir struct {
	Path   string
	lock   *os.File
	format int // the version in FORMAT
	isNew  bool
}

// IsNew reports whether Open has found the directory without data.
func (d *Dir) IsNew() bool { return d.isNew }

func (d *Dir) WAL() string         { return filepath.Join(d.Path, "wal") }
func (d *Dir) Journal() string     { return filepath.Join(d.Path, "journal") }
func (d *Dir) Checkpoints() string { return filepath.Join(d.Path, "checkpoints") }
func (d *Dir) Segments() string    { return filepath.Join(d.Path, "segments") }
func (d *Dir) Dedup() string       { return filepath.Join(d.Path, "dedup") }
func (d *Dir) Cold() string        { return filepath.Join(d.Path, "cold") }
func (d *Dir) Cache() string       { return filepath.Join(d.Path, "cache") }
func (d *Dir) Quarantine() string  { return filepath.Join(d.Path, "quarantine") }

func (d *Dir) Segment(id queend.FileID) string {
	return filepath.Join(d.Segments(), fmt.Sprintf("%020d.seg", id))
}

// ObjectFile returns the path of an object that has come with a backup file, and is not in the bucket yet (OS30).
func (d *Dir) ObjectFile(number queend.FileID) string {
	return filepath.Join(d.Cold(), fmt.Sprintf("%020d.seg", number))
}

// Open creates the directory if needed, locks it and checks its format.
func Open(path string) (*Dir, error) {
	d, err := Lock(path)
	if err != nil {
		return nil, err
	}
	if err := d.prepare(); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// Lock creates the directory if needed and locks it, without looking at its contents.
func Lock(path string) (*Dir, error) {
	if err := platform.CheckBroker(); err != nil {
		return nil, err
	}
	d := &Dir{Path: path}
	if err := MakeDir(path); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(path, "LOCK"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if err := platform.Lock(lock); err != nil {
		return nil, errors.Join(lockError(path, err), lock.Close())
	}
	d.lock = lock
	return d, nil
}

// Close releases the lock.
func (d *Dir) Close() {
	_ = d.lock.Close() //nolint:errcheck // nothing in the file must last
}

// prepare checks FORMAT and makes the directories.
func (d *Dir) prepare() (err error) {
	if d.format, err = singleFormat(d.Path); err != nil {
		return err
	}
	for _, dir := range []string{d.Checkpoints(), d.Segments(), d.Quarantine()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("data directory: %w", err)
		}
	}
	if d.format > 0 {
		return SyncDir(d.Path)
	}
	d.isNew = true
	return d.RaiseFormat(FormatVersion)
}

// MoveToQuarantine moves a file to quarantine under an unused name.
func (d *Dir) MoveToQuarantine(path string) error {
	to := filepath.Join(d.Quarantine(), filepath.Base(path))
	for i := 1; ; i++ {
		taken, err := Exists(to)
		if err != nil {
			return err
		}
		if !taken {
			break
		}
		to = filepath.Join(d.Quarantine(), fmt.Sprintf("%s.%d", filepath.Base(path), i))
	}
	return os.Rename(path, to)
}

// ErrLocked means that another process has locked the directory.
var ErrLocked = errors.New("data directory is in use by another process")

// ErrNoData means that a directory has no broker files.
var ErrNoData = errors.New("this is no data directory")

// lockError explains why a directory could not be locked.
func lockError(dir string, err error) error {
	if errors.Is(err, platform.ErrLocked) {
		return fmt.Errorf("%w: %s", ErrLocked, dir)
	}
	return fmt.Errorf("data directory %s: lock: %w", dir, err)
}

func checkIsDataDir(dir string) error {
	if _, err := os.Stat(dir); err != nil {
		return err
	}
	for _, name := range []string{"FORMAT", "LOCK", "wal", "checkpoints", "segments"} {
		if there, err := Exists(filepath.Join(dir, name)); there || err != nil && !errors.Is(err, syscall.ENOTDIR) {
			return err
		}
	}
	return fmt.Errorf("%s: %w", dir, ErrNoData)
}

// LockForReading keeps brokers out of an existing data directory until unlock is called.
func LockForReading(dir string) (unlock func(), err error) {
	if err := platform.CheckBroker(); err != nil {
		return nil, err
	}
	if err := checkIsDataDir(dir); err != nil {
		return nil, err
	}
	f, err := os.Open(filepath.Join(dir, "LOCK"))
	if errors.Is(err, os.ErrNotExist) {
		return func() {}, nil
	}
	if err != nil {
		return nil, err
	}
	if err := platform.Lock(f); err != nil {
		return nil, errors.Join(lockError(dir, err), f.Close())
	}
	return (&Dir{lock: f}).Close, nil
}
