package spool

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"queend/internal/datadir"
)

// FailedID names a record that was set aside, by the file and the position at which it was. In a cluster
// File is 0, and At is an offset in the failed partition.
type FailedID struct {
	File uint64
	At   int64
}

func (id FailedID) String() string { return fmt.Sprintf("%d-%d", id.File, id.At) }

// Compare orders ids from the oldest to the newest.
func (id FailedID) Compare(other FailedID) int {
	return cmp.Or(cmp.Compare(id.File, other.File), cmp.Compare(id.At, other.At))
}

// ParseFailedID is the inverse of String.
func ParseFailedID(text string) (id FailedID, ok bool) {
	_, err := fmt.Sscanf(text, "%d-%d", &id.File, &id.At)
	return id, err == nil && id.At >= 0 && id.String() == text
}

func (s *Spool) failedDir() string { return filepath.Join(s.dir, "failed") }

// FailedPath returns the file that keeps a record.
func (s *Spool) FailedPath(id FailedID) string {
	return filepath.Join(s.failedDir(), fmt.Sprintf("%020d-%d.bin", id.File, id.At))
}

// ListFailed returns the ids of the files under failed/, the oldest first.
func (s *Spool) ListFailed() (ids []FailedID, err error) {
	entries, err := os.ReadDir(s.failedDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		id, ok := ParseFailedID(strings.TrimSuffix(strings.TrimLeft(e.Name(), "0"), ".bin"))
		if ok && filepath.Base(s.FailedPath(id)) == e.Name() {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, FailedID.Compare)
	return ids, nil
}

// ClearFailed durably deletes the files under failed/ up to and including an id.
func (s *Spool) ClearFailed(through FailedID) (deleted int64, err error) {
	s.failing.Lock()
	defer s.failing.Unlock()
	ids, err := s.ListFailed()
	for _, id := range ids {
		if id.Compare(through) > 0 {
			break
		}
		if err = datadir.RemoveIfThere(s.FailedPath(id)); err != nil {
			break
		}
		deleted++
	}
	if deleted > 0 {
		err = errors.Join(err, datadir.SyncDir(s.failedDir()))
	}
	return deleted, errors.Join(err, s.countFailed())
}

// SaveFailed saves bytes that could not be drained as a file under failed/, and logs why.
func (s *Spool) SaveFailed(n uint64, pos int64, raw []byte, why string) error {
	s.failing.Lock()
	defer s.failing.Unlock()
	if err := datadir.MakeDir(s.failedDir()); err != nil {
		return err
	}
	path := s.FailedPath(FailedID{n, pos})
	s.logger.Error("spool: a record was set aside", "file", s.Path(n), "at", pos, "kept", path, "why", why)
	if err := datadir.WriteFile(path, raw); err != nil {
		return err
	}
	return s.countFailed()
}

// countFailed updates Failed and FailedBytes.
func (s *Spool) countFailed() error {
	entries, err := os.ReadDir(s.failedDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var bytes int64
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return err
		}
		bytes += info.Size()
	}
	s.Failed.Store(int64(len(entries)))
	s.FailedBytes.Store(bytes)
	return nil
}
