//go:build linux && !portable

package log

import (
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// hugePage is the size of a huge page, which is physically contiguous. From small pages, a direct
// write of 100 KiB is no faster than a buffered one.
const hugePage = 2 << 20

// directBuffer returns memory that is aligned for direct I/O, and a function that frees it.
func directBuffer() (buffer []byte, free func(), err error) {
	mapped, err := unix.Mmap(-1, 0, 2*hugePage, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return nil, nil, fmt.Errorf("map a buffer for direct I/O: %w", err)
	}
	skip := -uintptr(unsafe.Pointer(&mapped[0])) % hugePage
	buffer = mapped[skip:][:hugePage]
	_ = unix.Madvise(buffer, unix.MADV_HUGEPAGE) //nolint:errcheck // only a hint
	return buffer, func() {
		_ = unix.Munmap(mapped) //nolint:errcheck // cannot fail for a valid mapping
	}, nil
}

// setDirect makes writes to f bypass the page cache. The error wraps errNoDirect if
// the file system cannot do that.
func setDirect(f *os.File) error {
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_DIRECT)
	if errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("%w by the file system", errNoDirect)
	}
	return os.NewSyscallError("fcntl", err)
}

// writeDirect writes whole blocks from a directBuffer to a file in direct mode. The error wraps
// errNoDirect if the file system requires larger blocks.
func writeDirect(f *os.File, blocks []byte, at int64) error {
	_, err := f.WriteAt(blocks, at)
	if errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("%w for a write of %d bytes: %w", errNoDirect, len(blocks), err)
	}
	return err
}

// SyncData makes the contents of a file durable, and its size if it grew. Unlike [os.File.Sync],
// it does not wait for the file's modification time to be written.
func SyncData(f *os.File) error {
	for {
		if err := unix.Fdatasync(int(f.Fd())); err != unix.EINTR {
			return err
		}
	}
}
