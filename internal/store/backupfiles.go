package store

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/state"
)

// Moment identifies the last record that a backup contains, and gives the size of its files.
type Moment struct {
	LSN  queend.LSN
	Time time.Time // of that record; zero when there is none

	Bytes        int64 // of all files
	SegmentBytes int64 // of the segment files among them

	ObjectsLeftOut int // with offloaded messages, which a restored broker needs the bucket for
}

// BackupSink receives a backup: first its Moment, then its files, named by their slash-separated
// paths in the data directory.
type BackupSink interface {
	Begin(Moment) error
	Add(name string, size int64, r io.Reader) error
}

// MomentOf returns the Moment of a state, which is that after a record.
func MomentOf(lsn queend.LSN, s *state.State) Moment {
	m := Moment{LSN: lsn}
	if s.LastTimestamp > 0 {
		m.Time = time.UnixMicro(s.Clock.Wall(s.LastTimestamp)).UTC()
	}
	return m
}

// backupParts are the parts of a data directory that a start reads. Only an earlier version leaves a spool.
var backupParts = []string{"FORMAT", "wal", "checkpoints", "segments", "cold", "spool"}

// MeasureFiles adds the sizes of the files that AddFiles would add to m.
func MeasureFiles(dir string, m *Moment) error {
	for _, part := range backupParts {
		size, err := datadir.Size(filepath.Join(dir, part))
		if err != nil {
			return err
		}
		m.Bytes += size
		if part == "segments" || part == "cold" {
			m.SegmentBytes += size
		}
	}
	return nil
}

// AddFiles adds every file of a data directory that recovery reads.
func AddFiles(dir string, to BackupSink) error {
	for _, part := range backupParts {
		root := filepath.Join(dir, part)
		err := filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
			if path == root && errors.Is(err, fs.ErrNotExist) {
				return nil // a whole directory may be absent, but a listed file may not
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
