package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// MakeDir creates a directory and what is missing above it. The name of each
// is synced before the next is made, that of the last also when it was there:
// who made it may have died before it could. Where the directory above may not
// be read, somebody else has made it.
func MakeDir(path string) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	parent := filepath.Dir(path)
	there, err := Exists(parent)
	if err == nil && !there {
		err = MakeDir(parent)
	}
	if err != nil {
		return err
	}
	err = os.Mkdir(path, 0o700)
	created := err == nil
	if !created && !errors.Is(err, os.ErrExist) {
		return err
	}
	if err = SyncDir(parent); err == nil || errors.Is(err, os.ErrPermission) {
		return nil
	}
	if created {
		// A second sync would prove nothing about this name, so the next attempt
		// has to create it again.
		return errors.Join(err, os.Remove(path))
	}
	return err
}

// Exists reports whether a name is taken. An error means that this is not known.
func Exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// IsEmpty reports whether a directory has nothing in it or is not there.
func IsEmpty(dir string) (bool, error) {
	names, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return true, nil
	}
	return len(names) == 0, err
}

// RemoveIfThere deletes a file that may be gone already.
func RemoveIfThere(path string) error {
	if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// SyncDir makes the names in a directory durable.
func SyncDir(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// WriteFile makes a small file appear whole and durable, or not at all.
func WriteFile(path string, data []byte) error {
	temp := path + ".tmp"
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// Numbered lists the files in dir that are called <20 digits><suffix>, by
// number. Others are in rest.
func Numbered(dir, suffix string) (byNumber map[uint64]os.DirEntry, rest []string, err error) {
	names, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	byNumber = map[uint64]os.DirEntry{}
	for _, e := range names {
		digits, ok := strings.CutSuffix(e.Name(), suffix)
		n, err := strconv.ParseUint(digits, 10, 64)
		if ok && err == nil && len(digits) == 20 {
			byNumber[n] = e
		} else {
			rest = append(rest, e.Name())
		}
	}
	return byNumber, rest, nil
}

// deleteStep is how many bytes of a file are given back at once. On a file system that
// tells the disk (mount option discard), a commit waits until the disk has forgotten
// them: behind 64 MiB for 30 to 130 ms.
const deleteStep = 4 << 20

// DeleteFile takes its name from a file at once, and its bytes step by step. They stay
// when the file has another name: a copy made of links is none of ours.
func DeleteFile(path string, pace func(int)) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	// Once the name is gone, closing frees whatever a failed truncation has left.
	defer f.Close() //nolint:errcheck // nothing was written, and the file is deleted
	if err := os.Remove(path); err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil || info.Sys().(*syscall.Stat_t).Nlink > 0 {
		return nil // it is deleted
	}
	for size := info.Size() - deleteStep; size > 0; size -= deleteStep {
		if f.Truncate(size) != nil {
			return nil
		}
		pace(deleteStep)
	}
	return nil
}

// OffsetError is an error about a byte of a file.
type OffsetError struct {
	At  int64
	Err error
}

func (e *OffsetError) Error() string { return e.Err.Error() }
func (e *OffsetError) Unwrap() error { return e.Err }

// StatDisk is how full the file system of a directory is, in bytes.
func StatDisk(path string) (used, total uint64, err error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(path, &st); err != nil {
		return 0, 0, fmt.Errorf("statfs %s: %w", path, err)
	}
	size := uint64(cmp.Or(st.Frsize, st.Bsize)) // blocks are counted in fragments
	// Bavail is what is left for us, as df counts it.
	usedBlocks := st.Blocks - st.Bfree
	return usedBlocks * size, (usedBlocks + st.Bavail) * size, nil
}
