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

	"queend/internal/base/datadir"
	"queend/internal/core/state"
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

// FailedDir returns the directory of the records that were set aside.
func (s *Spool) FailedDir() string { return filepath.Join(s.dir, "failed") }

// FailedPath returns the file that keeps a record.
func (s *Spool) FailedPath(id FailedID) string {
	return filepath.Join(s.FailedDir(), fmt.Sprintf("%020d-%d.bin", id.File, id.At))
}

// ListFailed returns the ids of the files under failed/, the oldest first.
func (s *Spool) ListFailed() (ids []FailedID, err error) {
	entries, err := os.ReadDir(s.FailedDir())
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

// ListSettled is ListFailed without the records that the drain has yet to pass. It does not save those
// in order, so an older one may still follow them.
func (s *Spool) ListSettled(drained state.SpoolPosition) ([]FailedID, error) {
	end := FailedID{File: s.newestFile() + 1}
	files, err := s.Files()
	if err != nil {
		return nil, err
	}
	// The position does not pass damage at the end of a file, but the file is then removed.
	if i, current := slices.BinarySearch(files, drained.File); current {
		end = FailedID{drained.File, drained.Offset}
	} else if i < len(files) {
		end = FailedID{File: files[i]}
	}
	ids, err := s.ListFailed()
	n, _ := slices.BinarySearchFunc(ids, end, FailedID.Compare)
	return ids[:n], err
}

// ErrUnknownID means that an id names no record that was set aside.
var ErrUnknownID = errors.New("no such record")

// ClearFailed durably deletes the files under failed/ up to and including an id of ListSettled. Cleared
// ids are not kept, so one that may have been cleared deletes nothing, and is no error.
func (s *Spool) ClearFailed(through FailedID, drained state.SpoolPosition) (deleted int64, err error) {
	s.failing.Lock()
	defer s.failing.Unlock()
	ids, err := s.ListSettled(drained)
	if err != nil {
		return 0, err
	}
	last := slices.Index(ids, through)
	if last < 0 {
		return 0, s.checkCleared(through)
	}
	for _, id := range ids[:last+1] {
		if err = datadir.RemoveIfThere(s.FailedPath(id)); err != nil {
			break
		}
		deleted++
	}
	if deleted > 0 {
		err = errors.Join(err, datadir.SyncDir(s.FailedDir()))
	}
	return deleted, errors.Join(err, s.countFailed())
}

// checkCleared returns ErrUnknownID unless an earlier ClearFailed can have deleted an id: something has
// been set aside, the id is in a file that has existed, and no record up to it is left.
func (s *Spool) checkCleared(id FailedID) error {
	if _, err := os.Stat(s.FailedDir()); errors.Is(err, fs.ErrNotExist) || id.File == 0 || id.File > s.newestFile() {
		return ErrUnknownID
	}
	ids, err := s.ListFailed()
	if len(ids) > 0 && ids[0].Compare(id) <= 0 {
		return ErrUnknownID
	}
	return err
}

// SaveFailed saves bytes that could not be drained as a file under failed/, and logs why.
func (s *Spool) SaveFailed(n uint64, pos int64, raw []byte, why string) error {
	s.failing.Lock()
	defer s.failing.Unlock()
	if err := datadir.MakeDir(s.FailedDir()); err != nil {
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
	entries, err := os.ReadDir(s.FailedDir())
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
