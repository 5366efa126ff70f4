package store

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"queend"
)

// Moment is what a backup holds: everything through a record and nothing
// behind it.
type Moment struct {
	LSN  queend.LSN
	Time time.Time // of that record; zero when there is none
}

// BackupSink takes a backup: its moment first, then the files, by their names
// in the data directory, with slashes.
type BackupSink interface {
	Begin(Moment) error
	Add(name string, size int64, r io.Reader) error
}

// MomentOf is the moment of a record.
func MomentOf(lsn queend.LSN, timestamp int64) Moment {
	m := Moment{LSN: lsn}
	if timestamp > 0 {
		m.Time = time.UnixMicro(timestamp).UTC()
	}
	return m
}

// AddFiles adds everything that a start reads.
func AddFiles(dir string, to BackupSink) error {
	for _, part := range []string{"FORMAT", "wal", "checkpoints", "segments", "spool"} {
		root := filepath.Join(dir, part)
		err := filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
			if path == root && errors.Is(err, fs.ErrNotExist) {
				return nil // a whole part may be absent, but no file that was listed
			}
			if err != nil || !e.Type().IsRegular() {
				return err
			}
			return addFile(dir, path, to)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func addFile(dir, path string, to BackupSink) error {
	name, err := filepath.Rel(dir, path)
	if err != nil {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read from
	st, err := f.Stat()
	if err != nil {
		return err
	}
	return to.Add(filepath.ToSlash(name), st.Size(), f)
}
