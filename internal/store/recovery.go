package store

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/log"
)

// sparesAhead is how many preallocated files a busy log keeps ready. With two, it can begin one
// while the next is being prepared.
const sparesAhead = 2

// Recovery rebuilds the state from a data directory, and checks it against the files. It
// changes nothing on disk, so the offline tools use it too.
type Recovery struct {
	State  *state.State
	Dir    *datadir.Dir
	Logger *slog.Logger

	highestFile queend.FileID // the highest file number in the catalog, on disk or in quarantine; set by CheckFiles
}

// Recover loads the newest checkpoint, replays the log after it and opens the log for
// writing. Nothing on disk changes until the state has passed its own checks and check.
func (s *Store) Recover(check func() error) error {
	r := &Recovery{State: s.state, Dir: s.dir, Logger: s.engine.Config.Log}
	found, err := datadir.FindChains(r.Dir.Checkpoints())
	if err != nil {
		return err
	}
	after, proven, err := r.loadForReplay(found)
	if err != nil {
		return err
	}
	s.state.FileObserver = s // not earlier: an old checkpoint must not cause a file to be deleted
	checkAll := func() error {
		if err := cmp.Or(s.deriveAndCheck(r), s.Objects.findFiles()); err != nil {
			return err
		}
		return check()
	}
	if s.engine.Replica != nil {
		err = s.openJournal(r, found, checkAll)
	} else {
		err = s.openLog(after, proven, r.Replay, checkAll)
	}
	if err != nil {
		return err
	}
	s.nextFile = r.highestFile
	s.Checkpointer.chains, s.Checkpointer.serial = found.Chains, found.Serial
	if len(found.Chains) > 1 {
		s.Checkpointer.covered = found.Chains[0].LSN()
	}
	return cmp.Or(s.quarantineOrphans(found), os.RemoveAll(s.dir.Cache()))
}

// deriveAndCheck does all that a start needs of each partition in one walk, including Recovery.CheckConsistent.
func (s *Store) deriveAndCheck(r *Recovery) error {
	s.forgetRuns()
	err := r.derive(func(p *state.Partition) error {
		hole := r.checkHole(p)
		if hole == nil {
			s.measureRuns(p)
		}
		return hole
	})
	if err != nil {
		return err
	}
	return r.CheckFiles()
}

// Replay applies one record of the log.
func (r *Recovery) Replay(lsn queend.LSN, raw []byte) error {
	if err := r.State.Replay(raw); err != nil {
		return fmt.Errorf("%w: log record %d: %w", datadir.ErrDamaged, lsn, err)
	}
	return nil
}

// openLog replays the log of a single node after an LSN.
func (s *Store) openLog(after, proven queend.LSN, replay func(queend.LSN, []byte) error, check func() error) error {
	if inner, err := datadir.Exists(s.dir.Journal()); inner || err != nil {
		return cmp.Or(err, fmt.Errorf("%w: %s is only a part of it", datadir.ErrMember, s.dir.Path))
	}
	c := s.logConfig(s.dir.WAL())
	c.Proven = proven
	c.Readable, c.ReadableWhole = s.engine.Config.Objects.Store != nil, true
	c.RunSpare = func(work func()) { s.engine.Meters.Run(engine.TaskLogSpare, work) }
	c.OnSpare = func(err error) { s.engine.Tasks.Report(engine.TaskLogSpare, err) }
	if !s.engine.Config.Manual {
		c.SparesAhead = sparesAhead
	}
	return s.openChecked(c, check, func(c log.Config) (log.Recovery, error) {
		l, rec, err := log.Open(c, after, replay)
		if err == nil {
			s.engine.Log, s.wal = l, l
			s.engine.Config.Log.Info("log replayed", "after", after, "last", rec.Last, "records", rec.Records, "clean", rec.Clean, "walWriter", l.Writer().String())
		}
		return rec, err
	})
}

// logConfig returns the settings that the log and the storage journal share.
func (s *Store) logConfig(dir string) log.Config {
	return log.Config{
		Dir: dir, SegmentBytes: s.engine.Config.LogSegmentBytes, Sync: s.engine.Config.Sync, SyncInterval: s.engine.Config.SyncInterval,
		Writer: s.engine.Config.LogWriter, Quarantine: s.dir.Quarantine(), OnFail: s.engine.Config.OnFail,
		Now: func() time.Time { return time.UnixMicro(s.engine.Config.Now()) },
	}
}

// openChecked calls open with check as the log's Check, and explains the result to the operator.
func (s *Store) openChecked(c log.Config, check func() error, open func(log.Config) (log.Recovery, error)) error {
	var refused error // an error of check, which the log would report as its own
	c.Check = func() error {
		refused = check()
		return refused
	}
	rec, err := open(c)
	switch {
	case refused != nil:
		return refused
	case errors.Is(err, log.ErrDamaged):
		return fmt.Errorf("%w: %w", datadir.ErrDamaged, err)
	case errors.Is(err, log.ErrWriter):
		return fmt.Errorf("QUEEN_WAL_WRITER=direct: %w; use auto or tidwall", err)
	case err != nil:
		return err
	}
	if rec.Dropped > 0 {
		s.engine.Config.Log.Warn("log: the newest generation had no readable record and was removed; if it once had any, they are lost", "dir", c.Dir, "last", rec.Last)
	}
	if rec.Cut > 0 {
		s.engine.Config.Log.Warn("log: the tail was torn and has been cut", "bytes", rec.Cut, "kept", rec.CutFile)
	}
	return nil
}

// RaiseFormat brings the FORMAT file up to what this broker writes. A member must repeat that before a checkpoint or a
// backup, because its cluster may have been upgraded. The Raft log needs no such step, as each entry names its version.
func (s *Store) RaiseFormat() error { return s.dir.RaiseFormat(s.engine.Format()) }

// LoadChain loads the newest checkpoint chain. It returns the LSN after which the log must be
// replayed, and the highest LSN that checkpoints prove to be durable. It is an error if there are
// checkpoints and none is usable, because the log before them has been deleted.
func (r *Recovery) LoadChain(found datadir.FoundChains) (after, proven queend.LSN, err error) {
	after, proven, err = r.loadForReplay(found)
	if err == nil {
		err = r.derive(func(*state.Partition) error { return nil })
	}
	return after, proven, err
}

// derive is State.Derive, with a visit that ends at its first error.
func (r *Recovery) derive(visit func(*state.Partition) error) (err error) {
	malformed := r.State.Derive(func(p *state.Partition) {
		if err == nil {
			err = visit(p)
		}
	})
	if malformed != nil {
		return fmt.Errorf("%w: checkpoint: %w", datadir.ErrDamaged, malformed)
	}
	return err
}

// loadForReplay is LoadChain without State.Derive.
func (r *Recovery) loadForReplay(found datadir.FoundChains) (after, proven queend.LSN, err error) {
	if len(found.Chains) == 0 {
		if unread, ok := errors.AsType[*os.PathError](errors.Join(found.Why...)); ok {
			return 0, 0, fmt.Errorf("no checkpoint can be read: %w", unread) // an I/O error is not damage
		}
		if len(found.Bad) > 0 {
			return 0, 0, fmt.Errorf("%w: no checkpoint can be used: %w", datadir.ErrDamaged, errors.Join(found.Why...))
		}
		return 0, 0, nil
	}
	for _, why := range found.Why {
		r.Logger.Error("a checkpoint cannot be used, an older one is", "error", why)
	}
	best := found.Best()
	for i := range found.Chains {
		proven = max(proven, found.Chains[i].Newest().Durable)
	}
	for _, file := range best.Files {
		if err := r.loadFile(file.Path); err != nil {
			return 0, 0, err
		}
	}
	r.State.EndLoad()
	return best.LSN(), proven, nil
}

func (r *Recovery) loadFile(path string) error {
	var readErr error
	err := r.State.LoadCheckpoint(func(visit func([]byte) error) error {
		_, readErr = datadir.ReadCheckpoint(path, visit)
		return readErr
	})
	if err != nil && readErr == nil {
		return fmt.Errorf("%w: checkpoint %s: %w", datadir.ErrDamaged, path, err)
	}
	return err
}

// quarantineOrphans moves unusable checkpoints, and segment files that no record or checkpoint
// references, to quarantine. It leaves retired files to DeleteRetiredFiles.
func (s *Store) quarantineOrphans(found datadir.FoundChains) error {
	segments, rest, err := datadir.Numbered(s.dir.Segments(), ".seg")
	if err != nil {
		return fmt.Errorf("segments: %w", err)
	}
	for n := range segments {
		id := queend.FileID(n)
		if s.state.Catalog.Files[id] != nil || s.Files.IsRetired(id) {
			continue
		}
		s.engine.Config.Log.Warn("a segment file that nothing names was moved to quarantine", "file", s.dir.Segment(id))
		if err := s.dir.MoveToQuarantine(s.dir.Segment(id)); err != nil {
			return fmt.Errorf("segments: %w", err)
		}
	}
	for _, name := range rest {
		if err := s.dir.MoveToQuarantine(filepath.Join(s.dir.Segments(), name)); err != nil {
			return fmt.Errorf("segments: %w", err)
		}
	}
	for _, path := range found.Bad {
		if err := s.dir.MoveToQuarantine(path); err != nil {
			return fmt.Errorf("checkpoints: %w", err)
		}
	}
	return datadir.RemoveTemporaryCheckpoints(s.dir.Checkpoints())
}
