package broker

import (
	"sync"
	"time"

	"queend"
)

// storage is what moves messages from the tail to segment files, merges and
// deletes files, and makes checkpoints. Its work is done by goroutines that
// take the broker's lock for short steps only and never while they read or
// write.
type storage struct {
	*engine
	spool     *spool
	dir       *dataDir
	files     *segmentFiles
	ids       *idCache
	wake      chan struct{}            // the tail is large enough to be flushed
	flushRate flushRate                // under flushing, its rest under the broker's lock
	rest      func(microseconds int64) // how jobs rest
	yield     func()                   // how they give way
	onStep    func(name string)

	walkStep    int // records that a checkpoint saves in one hold of the lock
	installStep int // runs that are announced in one

	// One of each at a time.
	checkpointing, flushing, merging, backingUp sync.Mutex

	checkpoints checkpoints // under checkpointing
	lastFlush   queend.LSN  // the record of the last flush, 0: none since the start; under flushing
	made        checkpointsMade

	// Under the broker's lock:
	nextFile  queend.FileID // highest number given
	tails     []*partition  // those with a tail that no flush has taken, by their queued bit
	tailSince int64         // when the first of them joined
	sealedIDs []uint64      // generations of state.fresh that the next flush may drop
	sweptAt   int64         // when old small files were last merged

}

// newStorage returns the store of a locked data directory. Call recoverState next.
func newStorage(e *engine, dir *dataDir, spool *spool) *storage {
	s := &storage{
		engine: e, spool: spool, dir: dir, files: newSegmentFiles(dir), ids: newIDCache(e.cfg.DedupCacheBytes),
		wake: make(chan struct{}, 1), rest: e.wait, yield: yieldThread, walkStep: walkStep, installStep: installStep,
	}
	if e.cfg.Manual {
		s.rest, s.yield = func(int64) {}, func() {}
	}
	return s
}

// step tells a test that one step towards the disk is done.
func (s *storage) step(name string) {
	if s.onStep != nil {
		s.onStep(name)
	}
}

// fileFrame is what a segment file has besides its runs, in bytes.
const fileFrame = 64

// deriveStorage derives from the state what replay did not keep up to date.
// It happens once, at the end of boot.
func (s *storage) deriveStorage() {
	s.sweptAt, s.checkpoints.cutAt = s.now(), s.cfg.Now()
	s.made.cutAt.Store(s.checkpoints.cutAt)
	for _, f := range s.state.catalog.Files {
		f.Dead = f.Bytes - fileFrame
	}
	for p := range s.state.partitions.all() {
		for i := range p.runs() {
			if f := s.state.catalog.Files[p.runs()[i].File]; f != nil {
				f.Dead -= int64(p.runs()[i].Bytes)
			}
		}
		s.state.catalog.Trim(p.runs(), 0, p.start)
		if p.end > p.flushed {
			s.tailGrew(p)
		}
	}
}

// startStorage starts the background jobs.
func (s *storage) startStorage() {
	s.every(time.Second, s.wake, func() error {
		s.checkDisk()
		return s.flushIfDue()
	})
	s.every(time.Second, nil, s.mergeIfDue)
	s.every(time.Second, nil, func() error { return s.checkpointIfDue(s.cfg.Now()) })
	// Deleting has a goroutine of its own, because a large file takes many paced steps.
	s.every(time.Duration(s.cfg.RetentionMS)*time.Millisecond, nil, func() error {
		s.sweepFiles()
		return nil
	})
}

// closeStorage closes the segment files and unlocks the data directory.
func (s *storage) closeStorage() {
	s.files.close()
	s.dir.close()
}
