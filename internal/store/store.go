// Package store keeps messages on disk and finds them again.
//
// A pushed message is first in the log and in its partition's tail in memory. A flush writes the
// tails to an immutable segment file, merges combine small files and drop expired data, and
// checkpoints allow the log to be deleted. A file is synced before the record that refers to it is
// written, and deleted only after the record that retires it is synced. Old messages may move on to objects, which are
// segment files in a bucket.
//
// Requests read through a [View], an [IDLookup] or a [MessageLoader], none of which reads the disk
// under the state lock. [Store.Recover] rebuilds the state at startup.
package store

import (
	"runtime"
	"sync"
	"sync/atomic"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/platform"
	"queend/internal/state"
	"queend/log"
)

// Store owns the segment files and checkpoints of a data directory. Its jobs run on goroutines
// that take the state lock only for short steps, and never while they read or write.
type Store struct {
	engine   *engine.Engine
	state    *state.State
	decoding chan struct{} // has an element for each step that a view decodes
	dir      *datadir.Dir
	wal      *log.Log // Log, on a single node
	Files    *segmentFiles
	objects  *objectReaders
	ids      *idCache
	Signal   chan struct{}            // receives when the tails are large enough to flush
	rest     func(microseconds int64) // sleeps, for pacing
	yield    func()                   // yields the CPU, for pacing
	OnStep   func(name string)

	WalkStep    int // entities that a checkpoint saves in one hold of the lock
	InstallStep int // runs that one record installs
	IndexAfter  int // run searches after which queues are indexed

	// Only one job of each kind runs at a time.
	checkpointing, flushing, merging, indexing, backingUp sync.Mutex

	checkpoints  checkpoints             // under checkpointing
	flusher      engine.TaskKind         // who is flushing; under flushing
	lastFlush    queend.LSN              // the last record of the last flush, or 0; under flushing
	flushedBelow queend.LSN              // earlier records have no message in a tail; under flushing
	join         joinState               // under merging
	salvageAt    map[queend.FileID]int64 // when each damaged file has its next salvage; under merging
	redactor     Redactor                // of the scrub that is rewriting files, or nil; under merging
	backups      sync.Map                // its keys are the running *liveBackup
	ScrubbedAt   atomic.Int64            // a base that began before this time may hold erased data
	made         checkpointsMade
	indexFiles   indexFiles
	periodic     atomic.Pointer[PeriodicDigest]

	// Under the state lock:
	nextFile      queend.FileID        // the highest file number used
	installing    []queend.FileID      // files whose runs are not all installed yet
	tails         []queend.PartitionID // partitions for the next flush (see Partition.AwaitsFlush)
	tailSince     int64                // when the first of them was listed
	newTails      int                  // how many of them have never been flushed
	sealedIDs     []uint64             // generations of State.TailIDs left by a failed flush
	smallMergedAt int64                // when old small files were last merged
	index         *dedupIndex          // nil until a queue needs it, and after a failure
	failedIndex   *dedupIndex          // an index that has failed and is yet to be closed
	indexDemand   indexDemand
	lives         map[queend.FileID]*fileLife
	retainedAt    int64 // see NoteRetention
	flushedRuns   int   // since the start
}

// New returns the store of a locked data directory. Call Recover next.
func New(e *engine.Engine, dir *datadir.Dir) *Store {
	s := &Store{
		engine: e, state: e.State, dir: dir, Files: newSegmentFiles(dir,
			e.Config.Log), ids: newIDCache(e.Config.DedupCacheBytes),
		Signal: make(chan struct{}, 1), rest: e.Sleep, yield: platform.Yield,
		WalkStep: state.WalkStep, InstallStep: installStep,
		IndexAfter: indexAfter, salvageAt: map[queend.FileID]int64{}, lives: map[queend.FileID]*fileLife{},
		decoding: make(chan struct{}, stepsPerCore*runtime.GOMAXPROCS(0)),
	}
	s.objects = newObjectReaders(e, dir.Cache())
	s.indexFiles.store = s
	if e.Config.Manual {
		s.rest, s.yield = func(int64) {}, func() {}
		s.IndexAfter = 1
	}
	return s
}

// step calls OnStep, with which tests stop or crash a job after each step on the disk.
func (s *Store) step(name string) {
	if s.OnStep != nil {
		s.OnStep(name)
	}
}

// FileFrame is the size of a segment file's header and trailer.
const FileFrame = 64

// Restore starts the intervals of the background jobs and lists the tails, once after Recover.
func (s *Store) Restore() {
	s.smallMergedAt, s.checkpoints.cutAt = s.engine.Now(), s.engine.Config.Now()
	s.made.cutAt.Store(s.checkpoints.cutAt)
	for p := range s.state.Partitions.Unpacked {
		if p.End > p.Flushed {
			s.TailGrew(p)
		}
	}
}

// forgetRuns counts all bytes of the files as dead, until measureRuns has seen their partitions.
func (s *Store) forgetRuns() {
	clear(s.lives)
	for _, f := range s.state.Catalog.Files {
		f.Dead, f.ExpiredIDs = f.Bytes-FileFrame, 0
	}
}

// measureRuns adds the runs of a partition to the live bytes and the lives of their files.
func (s *Store) measureRuns(p *state.Partition) {
	runs := p.Runs()
	for i := range runs {
		f := s.state.Catalog.Files[runs[i].File]
		f.Dead -= int64(runs[i].Bytes)
		s.noteRun(p, &runs[i])
	}
	s.state.Catalog.Trim(runs, 0, p.LocalStart())
}

// StartDigests makes a cluster member take its periodic digests.
func (s *Store) StartDigests() {
	if s.engine.Replica != nil {
		s.engine.Locked(func() { s.engine.Replica.OnPeriod = s.beginPeriodicDigest })
	}
}

// Shutdown closes the log and then the store, and returns the log's failure. In between it deletes
// the retired files, because a start from a later checkpoint would move them to quarantine.
func (s *Store) Shutdown() error {
	defer s.Close()
	err := s.engine.CloseLog()
	s.engine.Report(engine.TaskDelete, s.Files.deleteRetired(s.engine.SyncedLocal(), func(int) {}))
	return err
}

// Close closes the segment files, deletes the dedup index and the cache of objects, and unlocks the data directory.
func (s *Store) Close() {
	s.closeIndex(&s.failedIndex)
	s.closeIndex(&s.index)
	s.engine.StopBackground()
	s.engine.Report(engine.TaskObjectCache, s.objects.cache.close())
	s.Files.Close()
	s.dir.Close()
}

// StartClock sets the clock of a single node. It must follow Recover.
func (s *Store) StartClock() { s.engine.StartClock(s.dir) }
