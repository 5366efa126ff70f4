package platform

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// ErrNoSpace is wrapped by the error of [CheckSpace].
var ErrNoSpace = errors.New("not enough disk space")

// FreeSpace returns the free bytes of the file system that holds a path, or would hold it. They are
// not known on every system and file system.
func FreeSpace(path string) (free int64, known bool) {
	used, total, err := DiskUsage(path)
	if parent := filepath.Dir(path); errors.Is(err, os.ErrNotExist) && parent != path {
		return FreeSpace(parent)
	}
	return int64(total - min(used, total)), err == nil && total > 0
}

// CheckSpace returns an error if it is known that some bytes do not fit at a path.
func CheckSpace(path string, bytes int64) error {
	if free, known := FreeSpace(path); known && bytes > free {
		return fmt.Errorf("%w: %s needs %d bytes, and %d are free", ErrNoSpace, path, bytes, free)
	}
	return nil
}
