//go:build linux && !portable && !race

package platform

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// ReadSocket reads from a non-blocking socket. The error is a bare error number, such as EAGAIN.
func ReadSocket(fd int, b []byte) (int, error) { return transfer(unix.SYS_RECVFROM, fd, b, 0) }

// WriteSocket writes to a non-blocking socket. The error is a bare error number, such as EAGAIN.
func WriteSocket(fd int, b []byte) (int, error) {
	return transfer(unix.SYS_SENDTO, fd, b, unix.MSG_NOSIGNAL)
}

// transfer calls recvfrom or sendto, which skip the checks that read and write make for files. The
// call cannot block, so the Go scheduler need not be told of it.
func transfer(call uintptr, fd int, b []byte, flags uintptr) (int, error) {
	n, _, errno := unix.RawSyscall6(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)),
		flags|unix.MSG_DONTWAIT, 0, 0)
	if errno != 0 {
		return -1, errno
	}
	return int(n), nil
}
