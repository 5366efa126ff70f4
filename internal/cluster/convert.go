package cluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"queend"
	"queend/internal/backup/fsck"
	"queend/internal/broker"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/store"
)

// The first replica of a cluster and every snapshot begin as the directory of a single node.

// convert makes a replica of such a directory, and returns the LSN of its state. That is *at, or
// without it the directory's last LSN.
func convert(c engine.Config, dir string, at *queend.LSN) (lsn queend.LSN, err error) {
	c.Dir, c.Log, c.OnFail, c.Rand, c.Objects.Store = dir, nil, nil, nil, nil
	err = broker.ConvertToReplica(c, func(last queend.LSN) broker.ReplicatedLog {
		lsn = last
		if at != nil {
			lsn = *at
		}
		s := new(engine.StandingLog)
		s.Applied(lsn)
		return s
	})
	return lsn, err
}

// conversionBytes returns how much convert writes at most: two checkpoints, and the messages in the log.
func conversionBytes(files store.Moment) int64 {
	const smallFiles = 64 << 10
	return 2*(files.Bytes-files.SegmentBytes) + smallFiles
}

// verify reads every byte of such a directory, so that damage on one member does not spread.
func verify(dir string) (err error) {
	verifyErr := fsck.Verify(dir, func(d fsck.Damage) {
		if err == nil && !d.Moot {
			err = fmt.Errorf("%w: %s: %s", datadir.ErrDamaged, d.File, d.Text)
		}
	})
	return errors.Join(err, verifyErr)
}

// linkFiles durably gives a new directory the files of a single node.
func linkFiles(from, to string) error {
	l := &linker{from: from, to: to, dirs: map[string]bool{}}
	if err := store.AddFiles(from, l); err != nil {
		return err
	}
	for dir := range l.dirs {
		if err := datadir.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// linker is a store.BackupSink that makes hard links where it can, so that converting a large node
// needs little time and space.
type linker struct {
	from, to string
	dirs     map[string]bool // that have been made
}

func (l *linker) Begin(store.Moment) error { return nil }

func (l *linker) Add(name string, _ int64, content io.Reader) error {
	path := filepath.Join(l.to, filepath.FromSlash(name))
	if dir := filepath.Dir(path); !l.dirs[dir] {
		if err := datadir.MakeDir(dir); err != nil {
			return err
		}
		l.dirs[dir] = true
	}
	// The log is copied, because opening it may change its files.
	if !strings.HasPrefix(name, "wal/") && os.Link(filepath.Join(l.from, filepath.FromSlash(name)), path) == nil {
		return nil
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Sync(), f.Close())
}
