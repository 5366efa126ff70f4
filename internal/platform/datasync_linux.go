//go:build linux && !portable

package platform

import (
	"os"

	"golang.org/x/sys/unix"
)

// SyncData makes the contents of a file durable, and its size if it grew. Unlike [os.File.Sync],
// it does not wait for the file's modification time to be written.
func SyncData(f *os.File) error {
	for {
		if err := unix.Fdatasync(int(f.Fd())); err != unix.EINTR {
			return err
		}
	}
}
