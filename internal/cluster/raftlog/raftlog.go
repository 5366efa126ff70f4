// Package raftlog is the durable Raft state of one cluster member: its entries, commit index and
// vote, and the format of the batches in the entries.
//
// The entries are records of package log, which provides checksums, syncs and the repair of a torn
// tail. That log is append-only: an entry whose index is not above the last one replaces that
// suffix when it is read. Memory holds 32 bytes for each entry and a cache of the newest ones.
//
// The directory of a log contains:
//
//	base    the entry after which the log begins (base.go)
//	end     the proof that no entry is lost (endmark.go)
//	wal/    the generations of records (record.go)
package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"queend/internal/disk/datadir"
	"queend/log"
)

const (
	walName           = "wal"
	DefaultCacheBytes = 32 << 20
	generationBytes   = 64 << 20 // Append begins a new generation after about this much
)

// Config configures a log. Dir and Quarantine are required. The fields that log.Config also has
// mean the same as there.
type Config struct {
	Dir, Quarantine           string
	Writer                    log.Writer
	Sync                      log.SyncMode // only tests may use another mode than SyncAlways (CL3)
	SegmentBytes, SparesAhead int
	CacheBytes                int64 // size limit of the cached entries; 0 means 32 MiB
	Now                       func() time.Time
	OnSpare                   func(error)
	RunSpare                  func(func())
}

// Log is an open Raft log. It is safe for concurrent use, and the methods that only read never
// wait for a write or sync. The entries that it takes and returns are shared and must not be
// modified. After a failed write, Append and Compact keep returning that failure.
//
// The locks are taken in the order of their fields.
type Log struct {
	dir      string
	wal      *log.Log
	unrolled atomic.Int64 // bytes appended to the current generation
	whole    atomic.Bool

	compacting sync.Mutex // held by Compact

	appending sync.Mutex // held by Append
	slots     []slot     // reused by Append
	buf       []byte     // reused by Append
	end       *os.File   // the end mark, or nil
	machine   Machine

	mu       sync.RWMutex // never held during I/O
	contents *contents    // only what is durable
	cache    cache
}

// Create durably creates an empty log that begins after base, which may be zero. It refuses a
// directory that holds a log or a part of one.
func Create(dir string, base Base) error {
	if err := create(dir, base); err != nil {
		return fmt.Errorf("create the Raft log: %w", err)
	}
	return nil
}

func create(dir string, base Base) error {
	for _, name := range []string{baseName, walName} {
		path := filepath.Join(dir, name)
		if there, err := datadir.Exists(path); err != nil {
			return err
		} else if there {
			return fmt.Errorf("%s exists already", path)
		}
	}
	if err := datadir.MakeDir(dir); err != nil {
		return err
	}
	// A new log has no torn tail, so the quarantine is not used.
	wal, _, err := log.Open(log.Config{Dir: filepath.Join(dir, walName), Quarantine: dir, Writer: log.WriterTidwall}, 0, nil)
	if err != nil {
		return err
	}
	// The base refers to this record, so that a lost log cannot pass for an empty one.
	at := wal.Append(appendRecordHeader(nil, base.Index))
	if err := wal.Close(); err != nil {
		return err
	}
	return writeBase(dir, storedBase{base, at})
}

// Open recovers the log in c.Dir and moves a torn tail to c.Quarantine. If the log is damaged, it
// changes nothing and returns an error that wraps datadir.ErrDamaged.
func Open(c Config) (*Log, error) {
	if c.CacheBytes < 0 {
		return nil, fmt.Errorf("open the Raft log: the cache size of %d bytes is negative", c.CacheBytes)
	}
	if c.Dir == "" {
		return nil, errors.New("open the Raft log: a directory is required")
	}
	base, err := readBase(c.Dir)
	if err != nil {
		return nil, fmt.Errorf("open the Raft log: %w", err)
	}
	l := &Log{dir: c.Dir, contents: newContents(base), cache: cache{limit: cmp.Or(c.CacheBytes, DefaultCacheBytes)}}
	l.wal, _, err = log.Open(log.Config{
		Dir: filepath.Join(c.Dir, walName), Quarantine: c.Quarantine, Writer: c.Writer, Sync: c.Sync,
		SegmentBytes: c.SegmentBytes, SparesAhead: c.SparesAhead, Now: c.Now, OnSpare: c.OnSpare, RunSpare: c.RunSpare,
		GroupBytes: log.MaxRecord, // the largest allowed, so that one Append is one group and one sync
		Readable:   true,
	}, base.position, l.contents.replay)
	if err != nil {
		return nil, fmt.Errorf("open the Raft log: %w", fromLog(err))
	}
	return l, nil
}

// Stats returns the metrics of the underlying log, whose records are entries and commit indexes.
func (l *Log) Stats() log.Stats { return l.wal.Stats() }

// Writer returns the writer in use.
func (l *Log) Writer() log.Writer { return l.wal.Writer() }

// Close waits for a running Append or Compact and closes the log. It also returns the failure of
// an earlier write.
func (l *Log) Close() error {
	l.compacting.Lock()
	defer l.compacting.Unlock()
	l.appending.Lock()
	defer l.appending.Unlock()
	err := l.wal.Close()
	return errors.Join(err, l.closeEndMark(err == nil))
}
