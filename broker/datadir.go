package broker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"queend"
)

// A data directory:
//
//	LOCK  FORMAT  wal/  checkpoints/  segments/<n>.seg  quarantine/
//
// Numbers in names have 20 digits. LOCK is locked while a process has the
// directory; FORMAT names the layout of all of it.
const (
	formatName    = "queend"
	formatVersion = 1
)

// ErrDamaged is wrapped by errors about a data directory that lost something
// which had been acknowledged. Nothing in it was changed.
var ErrDamaged = errors.New("data directory is damaged")

// ErrFormat is wrapped by the error about a directory of a later version.
var ErrFormat = errors.New("data directory was written by a newer version of queend")

// dataDir is an opened data directory.
type dataDir struct {
	path string
	lock *os.File
}

func (d *dataDir) wal() string         { return filepath.Join(d.path, "wal") }
func (d *dataDir) checkpoints() string { return filepath.Join(d.path, "checkpoints") }
func (d *dataDir) segments() string    { return filepath.Join(d.path, "segments") }
func (d *dataDir) quarantine() string  { return filepath.Join(d.path, "quarantine") }

func (d *dataDir) segment(id queend.FileID) string {
	return filepath.Join(d.segments(), fmt.Sprintf("%020d.seg", id))
}

// openDataDir creates what is missing, locks the directory and checks that
// this program knows its format.
func openDataDir(path string) (*dataDir, error) {
	d := &dataDir{path: path}
	if err := makeDir(path); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(path, "LOCK"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(lockError(path, err), lock.Close())
	}
	d.lock = lock
	if err := d.prepare(); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

// close releases the lock.
func (d *dataDir) close() { d.lock.Close() }

// prepare checks FORMAT and makes the directories.
func (d *dataDir) prepare() error {
	if err := checkFormat(d.path); err != nil {
		return err
	}
	for _, dir := range []string{d.checkpoints(), d.segments(), d.quarantine()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("data directory: %w", err)
		}
	}
	name := filepath.Join(d.path, "FORMAT")
	switch there, err := exists(name); {
	case err != nil:
		return fmt.Errorf("data directory: %w", err)
	case there:
		return syncDir(d.path)
	}
	return writeFile(name, []byte(fmt.Sprintf("%s %d\n", formatName, formatVersion)))
}

// checkFormat refuses a directory that this program does not know. One
// without a FORMAT file must have nothing in it that a broker wrote.
func checkFormat(path string) error {
	text, err := os.ReadFile(filepath.Join(path, "FORMAT"))
	if errors.Is(err, os.ErrNotExist) {
		for _, dir := range []string{"wal", "checkpoints", "segments"} {
			empty, err := isEmpty(filepath.Join(path, dir))
			if err != nil {
				return fmt.Errorf("data directory: %w", err)
			}
			if !empty {
				return fmt.Errorf("%w: %s has no FORMAT file but files in %s", ErrDamaged, path, dir)
			}
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	name, number, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	version, err := strconv.Atoi(number)
	if name != formatName || err != nil || version < 1 {
		return fmt.Errorf("%w: %s: FORMAT does not name a format", ErrDamaged, path)
	}
	if version > formatVersion {
		return fmt.Errorf("%w: %s: format %d, this program knows up to %d", ErrFormat, path, version, formatVersion)
	}
	return nil
}

// moveToQuarantine moves a file to quarantine under a name not yet taken there.
func (d *dataDir) moveToQuarantine(path string) error {
	to := filepath.Join(d.quarantine(), filepath.Base(path))
	for i := 1; ; i++ {
		taken, err := exists(to)
		if err != nil {
			return err
		}
		if !taken {
			break
		}
		to = filepath.Join(d.quarantine(), fmt.Sprintf("%s.%d", filepath.Base(path), i))
	}
	return os.Rename(path, to)
}
