package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// ErrLocked is wrapped by the error about a directory in use.
var ErrLocked = errors.New("data directory is in use by another process")

// ErrNoData is wrapped by the error about a directory that no broker wrote.
var ErrNoData = errors.New("this is no data directory")

// lockError explains a failed flock. Only EWOULDBLOCK means that another
// process holds the lock.
func lockError(dir string, err error) error {
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("%w: %s", ErrLocked, dir)
	}
	return fmt.Errorf("data directory %s: lock: %w", dir, err)
}

// isData makes sure that there is something of a broker's in a directory.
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

// LockForReading makes sure that no broker uses the directory meanwhile.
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
