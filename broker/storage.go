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
	dir       *dataDir
	files     *segmentFiles
	ids       *idCache
	wake      chan struct{}            // the tail is large enough to be flushed
	flushRate flushRate                // under flushing, its rest under the broker's lock
	wait      func(microseconds int64) // how jobs rest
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
func (b *Broker) deriveStorage() {
	b.storage.sweptAt, b.storage.checkpoints.cutAt = b.now(), b.cfg.Now()
	b.storage.made.cutAt.Store(b.storage.checkpoints.cutAt)
	for _, f := range b.state.catalog.Files {
		f.Dead = f.Bytes - fileFrame
	}
	for p := range b.state.partitions.all() {
		for i := range p.runs() {
			if f := b.state.catalog.Files[p.runs()[i].File]; f != nil {
				f.Dead -= int64(p.runs()[i].Bytes)
			}
		}
		b.state.catalog.Trim(p.runs(), 0, p.start)
		if p.end > p.flushed {
			b.tailGrew(p)
		}
	}
}

// startStorage starts the background jobs.
func (b *Broker) startStorage() {
	b.every(time.Second, b.storage.wake, func() error {
		b.checkDisk()
		return b.flushIfDue()
	})
	b.every(time.Second, nil, b.mergeIfDue)
	b.every(time.Second, nil, func() error { return b.checkpointIfDue(b.cfg.Now()) })
	// Deleting has a goroutine of its own, because a large file takes many paced steps.
	b.every(time.Duration(b.cfg.RetentionMS)*time.Millisecond, nil, func() error {
		b.sweepFiles()
		return nil
	})
}

// closeStorage closes the segment files and unlocks the data directory.
func (b *Broker) closeStorage() {
	b.storage.files.close()
	b.storage.dir.close()
}
