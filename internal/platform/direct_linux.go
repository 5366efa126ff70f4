//go:build linux && !portable

package platform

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

// DirectBuffer returns memory that is aligned for direct I/O, and a function that frees it.
func DirectBuffer() (buffer []byte, free func(), err error) {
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

// SetDirect makes writes to f bypass the page cache. The error wraps [ErrNoDirect] if
// the file system cannot do that.
func SetDirect(f *os.File) error {
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_DIRECT)
	if errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("%w by the file system", ErrNoDirect)
	}
	return os.NewSyscallError("fcntl", err)
}

// WriteDirect writes whole blocks from a [DirectBuffer] to a file in direct mode. The error wraps
// [ErrNoDirect] if the file system requires larger blocks.
func WriteDirect(f *os.File, blocks []byte, at int64) error {
	_, err := f.WriteAt(blocks, at)
	if errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("%w for a write of %d bytes: %w", ErrNoDirect, len(blocks), err)
	}
	return err
}
