package spool

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"queend/internal/datadir"
)

// SaveFailed saves bytes that could not be drained as a file under failed/, and logs why.
func (s *Spool) SaveFailed(n uint64, pos int64, raw []byte, why string) error {
	dir := filepath.Join(s.dir, "failed")
	if err := datadir.MakeDir(dir); err != nil {
		return err
	}
	path := filepath.Join(dir, fmt.Sprintf("%020d-%d.bin", n, pos))
	s.logger.Error("spool: a record was set aside", "file", s.Path(n), "at", pos, "kept", path, "why", why)
	if err := datadir.WriteFile(path, raw); err != nil {
		return err
	}
	return s.countFailed()
}

// countFailed updates Failed and FailedBytes.
func (s *Spool) countFailed() error {
	entries, err := os.ReadDir(filepath.Join(s.dir, "failed"))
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
