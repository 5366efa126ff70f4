package platform

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
)

// ErrNoSpace is wrapped by the error of [CheckSpace].
var ErrNoSpace = errors.New("not enough disk space")

// space is what a file system reports, in bytes. available is free without the reserve for root.
type space struct{ size, free, available uint64 }

func (s space) usable(root bool) (free int64, known bool) {
	if root {
		s.available = max(s.available, s.free)
	}
	return int64(min(s.available, math.MaxInt64)), s.size > 0
}

// FreeSpace returns the bytes that this process may still write to the file system that holds a path,
// or would hold it. They are not known on every system and file system.
func FreeSpace(path string) (free int64, known bool) {
	s, err := spaceAt(path)
	if parent := filepath.Dir(path); errors.Is(err, os.ErrNotExist) && parent != path {
		return FreeSpace(parent)
	}
	return s.usable(os.Geteuid() == 0)
}

// DiskUsage returns the usage of the file system that contains path, in bytes. Like df, it counts
// only the free space that unprivileged users may use.
func DiskUsage(path string) (used, total uint64, err error) {
	s, err := spaceAt(path)
	return s.size - s.free, s.size - s.free + s.available, err
}

// CheckSpace returns an error if it is known that some bytes do not fit at a path.
func CheckSpace(path string, bytes int64) error {
	if free, known := FreeSpace(path); known && bytes > free {
		return fmt.Errorf("%w: %s needs %d bytes, and %d are free", ErrNoSpace, path, bytes, free)
	}
	return nil
}
