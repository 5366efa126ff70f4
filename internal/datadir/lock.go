package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// ErrLocked means that another process has locked the directory.
var ErrLocked = errors.New("data directory is in use by another process")

// ErrNoData means that a directory has no broker files.
var ErrNoData = errors.New("this is no data directory")

// lockError explains a failed flock. Only EWOULDBLOCK means that another
// process holds the lock.
func lockError(dir string, err error) error {
	if errors.Is(err, syscall.EWOULDBLOCK) {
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
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(lockError(dir, err), f.Close())
	}
	return (&Dir{lock: f}).Close, nil
}
