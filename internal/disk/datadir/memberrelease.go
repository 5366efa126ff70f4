package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
)

// A member that needs a snapshot and has no room for it may release the broker's files of its replica,
// and keep only the Raft log (CL32). Renaming checkpoints/ to released/ marks that. The rename is atomic
// and needs no space, and a program that does not know the mark refuses a replica without checkpoints.

func releaseMark(replica string) string { return filepath.Join(replica, "released") }

// IsReleased reports whether a replica has given up the broker's files.
func IsReleased(replica string) (bool, error) { return Exists(releaseMark(replica)) }

// Release durably marks a replica as released, and then deletes the broker's files. After a crash it
// can be called again.
func Release(replica string) error {
	marked, err := IsReleased(replica)
	if err == nil && !marked {
		err = os.Rename(filepath.Join(replica, "checkpoints"), releaseMark(replica))
	}
	if err != nil {
		return err
	}
	if err := SyncDir(replica); err != nil {
		return err
	}
	paths, err := brokerFiles(replica)
	for _, path := range paths {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

// Releasable returns how many bytes Release would free.
func Releasable(replica string) (int64, error) {
	paths, err := brokerFiles(replica)
	if err != nil {
		return 0, err
	}
	return Size(paths...)
}

func brokerFiles(replica string) (paths []string, err error) {
	kept := []string{RaftLog(replica), releaseMark(replica), filepath.Join(replica, "quarantine")}
	for _, dir := range []string{replica, releaseMark(replica)} {
		entries, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		for _, e := range entries {
			if path := filepath.Join(dir, e.Name()); !slices.Contains(kept, path) {
				paths = append(paths, path)
			}
		}
	}
	return paths, nil
}
