package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"queend/internal/platform"
)

// MakeDir durably creates a directory and its missing parents. It syncs the parent even if the
// directory exists, because its creator may have crashed before the sync. An unreadable parent
// means that another user created it, and is not an error.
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
	defer lockDir(parent).Unlock()
	err = os.Mkdir(path, 0o700)
	created := err == nil
	if !created && !errors.Is(err, os.ErrExist) {
		return err
	}
	if err = platform.SyncDir(parent); err == nil || errors.Is(err, os.ErrPermission) {
		return nil
	}
	if created {
		// A second sync would prove nothing about this name, so the next attempt
		// has to create it again.
		return errors.Join(err, os.Remove(path))
	}
	return err
}

// Exists reports whether a path exists. After an error that is unknown.
func Exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// IsEmpty reports whether a directory is empty or missing.
func IsEmpty(dir string) (bool, error) {
	names, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return true, nil
	}
	return len(names) == 0, err
}

// Size returns the bytes of the files at or below some paths. Files may be deleted meanwhile, and a
// path may be missing.
func Size(paths ...string) (bytes int64, err error) {
	add := func(_ string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			var info fs.FileInfo
			if info, err = e.Info(); err == nil {
				bytes += info.Size()
			}
		}
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return err
	}
	for _, path := range paths {
		err = errors.Join(err, filepath.WalkDir(path, add))
	}
	return bytes, err
}

// RemoveIfThere deletes a file that may be gone already.
func RemoveIfThere(path string) error {
	if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// WriteFile writes a small file atomically and durably.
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
	err = cmp.Or(err, f.Close())
	if err == nil {
		err = ChangeDir(filepath.Dir(path), func() error { return os.Rename(temp, path) })
	}
	if err != nil {
		return errors.Join(err, RemoveIfThere(temp))
	}
	return nil
}

// Numbered returns the files named <20 digits><suffix> by number, and the other names in rest.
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

// deleteStep is how many bytes are freed at once. With the mount option discard, a commit waits
// until the disk has discarded them, which takes 30 to 130 ms for 64 MiB.
const deleteStep = 4 << 20

// DeleteFile unlinks a file and then frees its space in steps. It does not truncate a file that
// has another hard link, which may be a user's copy.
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
	if err != nil || !platform.Unlinked(info) {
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

// OffsetError is an error at a position in a file.
type OffsetError struct {
	At  int64
	Err error
}

func (e *OffsetError) Error() string { return e.Err.Error() }
func (e *OffsetError) Unwrap() error { return e.Err }

// StatDisk returns the usage of a directory's file system, in bytes.
func StatDisk(path string) (used, total uint64, err error) { return platform.DiskUsage(path) }
