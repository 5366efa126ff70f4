//go:build linux && !portable

package platform

import (
	"os"

	"golang.org/x/sys/unix"
)

// ReadCached fills b from a position of f if that needs no wait for the disk, and reports whether
// it did. Not every file system can do that. After false the caller reads in the usual way, which
// also reports any error.
func ReadCached(f *os.File, b []byte, at int64) bool {
	n, err := unix.Preadv2(int(f.Fd()), [][]byte{b}, at, unix.RWF_NOWAIT)
	return err == nil && n == len(b)
}
