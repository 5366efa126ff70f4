//go:build linux || darwin || freebsd

package platform

import (
	"errors"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const runsBroker = true

// Lock takes an exclusive lock on f without waiting, or returns [ErrLocked]. Closing f releases the
// lock, and so does the end of the process.
func Lock(f *os.File) error {
	err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == unix.EWOULDBLOCK {
		return ErrLocked
	}
	return err
}

// SyncDir makes the names in a directory durable. On macOS, [os.File.Sync] uses F_FULLFSYNC for a
// directory as it does for a file.
func SyncDir(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Unlinked reports whether a file is known to have no name left.
func Unlinked(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink == 0
}

// ChangedAt returns when the contents or the attributes of f have last changed. Unlike the time of
// modification, no copy can keep it.
func ChangedAt(f *os.File) (time.Time, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return time.Time{}, &os.PathError{Op: "fstat", Path: f.Name(), Err: err}
	}
	return time.Unix(st.Ctim.Unix()), nil
}

func spaceAt(path string) (space, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return space{}, &os.PathError{Op: "statfs", Path: path, Err: err}
	}
	block := blockSize(&st)
	available := uint64(max(st.Bavail, 0)) // negative on FreeBSD once the reserved space is in use
	return space{st.Blocks * block, st.Bfree * block, available * block}, nil
}

// CopyOwner gives f the user and the group of another file.
func CopyOwner(f *os.File, from os.FileInfo) error {
	stat, ok := from.Sys().(*syscall.Stat_t)
	if !ok {
		return errors.ErrUnsupported
	}
	return f.Chown(int(stat.Uid), int(stat.Gid))
}
