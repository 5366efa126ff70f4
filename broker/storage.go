package broker

import (
	"sync"
	"time"

	"queend"
	"queend/dedup"
	"queend/segment"
)

// storage is what moves messages from the tail to segment files, merges and
// deletes files, and makes checkpoints. Its work is done by goroutines that
// take the broker's lock for short steps only and never while they read or
// write.
type storage struct {
	dir       *dataDir
	files     *segmentFiles
	ids       *idCache
	batches   *dedup.Cache[cursorKey, *batchIDs]
	bookmarks *dedup.Cache[cursorKey, *segment.Bookmark] // where pops of a lane have stopped to read
	stopped   chan struct{}                              // closed when the broker has ended
	wake      chan struct{}                              // the tail is large enough to be flushed
	flushRate flushRate                                  // under flushing, its rest under the broker's lock
	wait      func(microseconds int64)                   // how jobs rest
	yield     func()                                     // how they give way
	onStep    func(name string)

	walkStep    int // records that a checkpoint saves in one hold of the lock
	installStep int // runs that are announced in one

	// One of each at a time.
	checkpointing, flushing, merging, retaining, backingUp sync.Mutex

	checkpoints checkpoints // under checkpointing
	lastFlush   queend.LSN  // the record of the last flush, 0: none since the start; under flushing
	made        checkpointsMade

	// Under the broker's lock:
	nextFile  queend.FileID // highest number given
	tails     []*partition  // those with a tail that no flush has taken, by their queued bit
	tailSince int64         // when the first of them joined
	sealedIDs []uint64      // generations of state.fresh that the next flush may drop
	retention retention
	sweptAt   int64 // when old small files were last merged

	jobs  jobTable
	disk  diskGate
	admit admission
}

func (s *storage) init(b *Broker, dir *dataDir) {
	s.dir, s.files = dir, newSegmentFiles(dir)
	s.ids = newIDCache(b.cfg.DedupCacheBytes)
	s.batches = dedup.NewCache[cursorKey, *batchIDs](batchIDBytes)
	s.bookmarks = dedup.NewCache[cursorKey, *segment.Bookmark](bookmarkBytes)
	s.stopped, s.wake = make(chan struct{}), make(chan struct{}, 1)
	s.walkStep, s.installStep = walkStep, installStep
	if s.wait, s.yield = b.wait, yieldThread; b.cfg.Manual {
		s.wait, s.yield = func(int64) {}, func() {}
	}
	s.retention.init()
	s.admit.budget, s.admit.over = b.cfg.AdmitBytes, b.tailOver
}

// step tells a test that one step towards the disk is done.
func (s *storage) step(name string) {
	if s.onStep != nil {
		s.onStep(name)
	}
}

// bookmarkBytes bounds what pops keep decoded of segment files for the next pop of
// their lane.
const bookmarkBytes = 32 << 20

// fileFrame is what a segment file has besides its runs, in bytes.
const fileFrame = 64

// deriveStorage derives from the state what replay did not keep up to date.
// It happens once, at the end of boot.
func (b *Broker) deriveStorage() {
	b.storage.sweptAt = b.now()
	for _, f := range b.state.files {
		f.dead = f.bytes - fileFrame
	}
	for p := range b.state.partitions.all() {
		for i := range p.runs() {
			if f := b.state.files[p.runs()[i].File]; f != nil {
				f.dead -= int64(p.runs()[i].Bytes)
			}
		}
		b.payloadDied(p, 0)
	}
}

// startStorage starts the goroutines.
func (b *Broker) startStorage() {
	b.done.Add(6)
	go b.loop(time.Second, b.storage.wake, func() error {
		b.checkDisk()
		return b.flushIfDue()
	})
	go b.loop(time.Duration(b.cfg.RetentionMS)*time.Millisecond, nil, func() error {
		b.retain()
		return nil
	})
	// Beside retention, which must not wait while much is deleted step by step.
	go b.loop(time.Duration(b.cfg.RetentionMS)*time.Millisecond, nil, func() error {
		b.sweepFiles()
		return nil
	})
	go b.loop(time.Duration(b.cfg.HistoryFlushMS)*time.Millisecond, nil, func() error {
		b.maintainHistory()
		return nil
	})
	go b.loop(time.Second, nil, b.mergeIfDue)
	go b.loop(time.Second, nil, func() error { return b.checkpointIfDue(b.cfg.Now()) })
}
