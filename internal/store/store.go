package store

import (
	"sync"
	"time"

	"queend"
	"queend/internal/datadir"
	"queend/internal/engine"
	"queend/internal/spool"
	"queend/internal/state"
)

// Store is what moves messages from the tail to segment files, merges and
// deletes files, and makes checkpoints. Its work is done by goroutines that
// take the broker's lock for short steps only and never while they read or
// write.
type Store struct {
	*engine.Engine
	spool     *spool.Spool
	dir       *datadir.Dir
	Files     *segmentFiles
	ids       *idCache
	wake      chan struct{}            // the tail is large enough to be flushed
	flushRate flushRate                // under flushing, its rest under the broker's lock
	rest      func(microseconds int64) // how jobs rest
	yield     func()                   // how they give way
	OnStep    func(name string)

	WalkStep    int // records that a checkpoint saves in one hold of the lock
	InstallStep int // runs that are announced in one

	// One of each at a time.
	checkpointing, flushing, merging, backingUp sync.Mutex

	checkpoints checkpoints // under checkpointing
	lastFlush   queend.LSN  // the record of the last flush, 0: none since the start; under flushing
	made        checkpointsMade

	// Under the broker's lock:
	nextFile  queend.FileID      // highest number given
	tails     []*state.Partition // those with a tail that no flush has taken, by their queued bit
	tailSince int64              // when the first of them joined
	sealedIDs []uint64           // generations of state.fresh that the next flush may drop
	sweptAt   int64              // when old small files were last merged

}

// New returns the store of a locked data directory. Call Recover next.
func New(e *engine.Engine, dir *datadir.Dir, spool *spool.Spool) *Store {
	s := &Store{
		Engine: e, spool: spool, dir: dir, Files: newSegmentFiles(dir), ids: newIDCache(e.Config.DedupCacheBytes),
		wake: make(chan struct{}, 1), rest: e.Sleep, yield: yieldThread, WalkStep: state.WalkStep, InstallStep: installStep,
	}
	if e.Config.Manual {
		s.rest, s.yield = func(int64) {}, func() {}
	}
	return s
}

// step tells a test that one step towards the disk is done.
func (s *Store) step(name string) {
	if s.OnStep != nil {
		s.OnStep(name)
	}
}

// fileFrame is what a segment file has besides its runs, in bytes.
const fileFrame = 64

// Restore derives from the state what replay did not keep up to date.
// It happens once, at the end of boot.
func (s *Store) Restore() {
	s.sweptAt, s.checkpoints.cutAt = s.Now(), s.Config.Now()
	s.made.cutAt.Store(s.checkpoints.cutAt)
	for _, f := range s.State.Catalog.Files {
		f.Dead = f.Bytes - fileFrame
	}
	for p := range s.State.Partitions.All() {
		for i := range p.Runs() {
			if f := s.State.Catalog.Files[p.Runs()[i].File]; f != nil {
				f.Dead -= int64(p.Runs()[i].Bytes)
			}
		}
		s.State.Catalog.Trim(p.Runs(), 0, p.Start)
		if p.End > p.Flushed {
			s.TailGrew(p)
		}
	}
}

// Start starts the background jobs.
func (s *Store) Start() {
	s.Every(time.Second, s.wake, func() error {
		s.CheckDisk()
		return s.FlushIfDue()
	})
	s.Every(time.Second, nil, s.MergeIfDue)
	s.Every(time.Second, nil, func() error { return s.CheckpointIfDue(s.Config.Now()) })
	// Deleting has a goroutine of its own, because a large file takes many paced steps.
	s.Every(time.Duration(s.Config.RetentionMS)*time.Millisecond, nil, func() error {
		s.DeleteRetiredFiles()
		return nil
	})
}

// Close closes the segment files and unlocks the data directory.
func (s *Store) Close() {
	s.Files.Close()
	s.dir.Close()
}
