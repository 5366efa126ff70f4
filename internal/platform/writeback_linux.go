//go:build linux && !portable

package platform

import (
	"os"

	"golang.org/x/sys/unix"
)

// WriteBack waits for the write-back that has begun in a range of f, and starts it for the rest of
// the range. That makes nothing durable, but it leaves less for the final sync to do. The error is
// the bare error number of sync_file_range(2).
func WriteBack(f *os.File, from, length int64) error {
	return unix.SyncFileRange(int(f.Fd()), from, length, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
}
