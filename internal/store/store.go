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
	engine *engine.Engine
	state  *state.State

	Flusher      *Flusher
	Merger       *Merger
	Checkpointer *Checkpointer
	IDIndex      *IDIndex
	Objects      *Objects

	decoding    chan struct{} // has an element for each step that a view decodes
	dir         *datadir.Dir
	wal         *log.Log // Log, on a single node
	Files       *segmentFiles
	ids         *idCache
	rest        func(microseconds int64) // sleeps, for pacing
	yield       func()                   // yields the CPU, for pacing
	OnStep      func(name string)
	InstallStep int // runs that one record installs

	backingUp  sync.Mutex
	backups    sync.Map     // its keys are the running *liveBackup
	ScrubbedAt atomic.Int64 // a base that began before this time may hold erased data

	// Under the state lock:
	nextFile   queend.FileID   // the highest file number used
	installing []queend.FileID // files whose runs are not all installed yet
}

// New returns the store of a locked data directory. Call Recover next.
func New(e *engine.Engine, dir *datadir.Dir) *Store {
	s := &Store{
		engine: e, state: e.State, dir: dir,
		Files: newSegmentFiles(dir, e.Config.Log), ids: newIDCache(e.Config.DedupCacheBytes),
		rest: e.Sleep, yield: platform.Yield, InstallStep: installStep,
		decoding: make(chan struct{}, stepsPerCore*runtime.GOMAXPROCS(0)),
	}
	s.Flusher = &Flusher{store: s, engine: e, state: e.State, Signal: make(chan struct{}, 1)}
	s.Merger = &Merger{
		store: s, engine: e, state: e.State, salvageAt: map[queend.FileID]int64{}, lives: map[queend.FileID]*fileLife{},
	}
	s.Checkpointer = &Checkpointer{store: s, engine: e, state: e.State, WalkStep: state.WalkStep}
	s.IDIndex = &IDIndex{store: s, engine: e, state: e.State, IndexAfter: indexAfter}
	s.IDIndex.files.store = s
	s.Objects = newObjects(s)
	if e.Config.Manual {
		s.rest, s.yield = func(int64) {}, func() {}
		s.IDIndex.IndexAfter = 1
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
	s.Merger.smallMergedAt, s.Checkpointer.cutAt = s.engine.Now(), s.engine.Config.Now()
	s.Checkpointer.made.cutAt.Store(s.Checkpointer.cutAt)
	for p := range s.state.Partitions.Unpacked {
		if p.End > p.Flushed {
			s.Flusher.TailGrew(p)
		}
	}
}

// forgetRuns counts all bytes of the files as dead, until measureRuns has seen their partitions.
func (s *Store) forgetRuns() {
	clear(s.Merger.lives)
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
		s.Merger.noteRun(p, &runs[i])
	}
	s.state.Catalog.Trim(runs, 0, p.LocalStart())
}

// StartDigests makes a cluster member take its periodic digests.
func (s *Store) StartDigests() {
	if s.engine.Replica != nil {
		s.engine.Locked(func() { s.engine.Replica.OnPeriod = s.Checkpointer.beginPeriodicDigest })
	}
}

// Shutdown closes the log and then the store, and returns the log's failure. In between it deletes
// the retired files, because a start from a later checkpoint would move them to quarantine.
func (s *Store) Shutdown() error {
	defer s.Close()
	err := s.engine.CloseLog()
	s.engine.Tasks.Report(engine.TaskDelete, s.Files.deleteRetired(s.engine.Local.Synced(), func(int) {}))
	return err
}

// Close closes the segment files, deletes the dedup index and the cache of objects, and unlocks the data directory.
func (s *Store) Close() {
	s.IDIndex.close(&s.IDIndex.failed)
	s.IDIndex.close(&s.IDIndex.index)
	s.engine.Tasks.Stop()
	s.engine.Tasks.Report(engine.TaskObjectCache, s.Objects.cache.close())
	s.Files.Close()
	s.dir.Close()
}

// StartClock sets the clock of a single node. It must follow Recover.
func (s *Store) StartClock() { s.engine.Clock.Start(s.dir) }
