package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"queend"
	"queend/log"
)

// sparesAhead is how many files a busy log has ready before it needs them: it may
// begin one while the next is being made.
const sparesAhead = 2

// recovery rebuilds the state from a data directory, and checks it against the files. It
// changes nothing on disk, so the offline tools use it too.
type recovery struct {
	state  *state
	dir    *dataDir
	logger *slog.Logger

	highestFile queend.FileID // in the catalog, on disk or in quarantine; set by checkFiles
}

// recoverState loads the newest checkpoint, replays the log after it and opens the log for
// writing. Nothing on disk changes until the state has passed its own checks and check.
func (s *storage) recoverState(check func() error) error {
	r := &recovery{state: s.state, dir: s.dir, logger: s.cfg.Log}
	found, err := findChains(r.dir.checkpoints())
	if err != nil {
		return err
	}
	after, proven, err := r.loadChain(found)
	if err != nil {
		return err
	}
	s.state.fileObserver = s // only now: an old checkpoint is no reason to delete a file
	s.log, err = s.openLog(after, proven, r.replay, func() error {
		if err := r.checkConsistent(); err != nil {
			return err
		}
		return check()
	})
	if err != nil {
		return err
	}
	s.nextFile = r.highestFile
	s.checkpoints.chains, s.checkpoints.serial = found.chains, found.serial
	return s.quarantineOrphans(found)
}

// replay applies one record of the log.
func (r *recovery) replay(lsn queend.LSN, raw []byte) error {
	if err := r.state.replay(raw); err != nil {
		return fmt.Errorf("%w: log record %d: %w", ErrDamaged, lsn, err)
	}
	return nil
}

// openLog replays the log after an LSN.
func (s *storage) openLog(after, proven queend.LSN, replay func(queend.LSN, []byte) error, check func() error) (*log.Log, error) {
	var refused error // it speaks of other files than those of the log
	c := log.Config{
		Dir: s.dir.wal(), SegmentBytes: s.cfg.LogSegmentBytes, Sync: s.cfg.Sync, SyncInterval: s.cfg.SyncInterval, Proven: proven,
		Quarantine: s.dir.quarantine(), OnFail: s.cfg.OnFail,
		OnSpare: func(err error) { s.report(jobLogSpare, err) },
		Check: func() error {
			refused = check()
			return refused
		},
		Now: func() time.Time { return time.UnixMicro(s.cfg.Now()) },
	}
	if !s.cfg.Manual {
		c.SparesAhead = sparesAhead
	}
	l, rec, err := log.Open(c, after, replay)
	if refused != nil {
		return nil, refused
	}
	if errors.Is(err, log.ErrDamaged) {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err != nil {
		return nil, err
	}
	if rec.Cut > 0 {
		s.cfg.Log.Warn("log: the tail was torn and has been cut", "bytes", rec.Cut, "kept", rec.CutFile)
	}
	s.cfg.Log.Info("log replayed", "after", after, "last", rec.Last, "records", rec.Records, "clean", rec.Clean)
	return l, nil
}

// loadChain loads the newest chain and says after which LSN the log goes on,
// and which one was durable. Checkpoints of which none can be used are
// damage: the log before them is gone.
func (r *recovery) loadChain(found foundChains) (after, proven queend.LSN, err error) {
	if len(found.chains) == 0 {
		if unread := (*os.PathError)(nil); errors.As(errors.Join(found.why...), &unread) {
			return 0, 0, fmt.Errorf("no checkpoint can be read: %w", unread) // its bytes may be intact
		}
		if len(found.bad) > 0 {
			return 0, 0, fmt.Errorf("%w: no checkpoint can be used: %w", ErrDamaged, errors.Join(found.why...))
		}
		return 0, 0, nil
	}
	for _, why := range found.why {
		r.logger.Error("a checkpoint cannot be used, an older one is", "error", why)
	}
	best := &found.chains[0]
	for i := range found.chains {
		c := &found.chains[i]
		proven = max(proven, c.newest().durable)
		if c.lsn() >= best.lsn() {
			best = c
		}
	}
	for _, file := range best.files {
		if err := r.state.loadCheckpoint(func(visit func([]byte) error) error {
			_, err := readCheckpoint(file.path, visit)
			return err
		}); err != nil {
			return 0, 0, err
		}
	}
	r.state.finishLoad()
	return best.lsn(), proven, nil
}

// quarantineOrphans clears away what is no part of the state: files that the log says
// are retired go, files that nobody names move to quarantine, and so do
// checkpoints that cannot be used.
func (s *storage) quarantineOrphans(found foundChains) error {
	segments, rest, err := numbered(s.dir.segments(), ".seg")
	if err != nil {
		return fmt.Errorf("segments: %w", err)
	}
	for n := range segments {
		id := queend.FileID(n)
		if s.state.catalog.Files[id] != nil || s.files.IsRetired(id) {
			continue
		}
		s.cfg.Log.Warn("a segment file that nothing names was moved to quarantine", "file", s.dir.segment(id))
		if err := s.dir.moveToQuarantine(s.dir.segment(id)); err != nil {
			return fmt.Errorf("segments: %w", err)
		}
	}
	for _, name := range rest {
		if err := s.dir.moveToQuarantine(filepath.Join(s.dir.segments(), name)); err != nil {
			return fmt.Errorf("segments: %w", err)
		}
	}
	for _, path := range found.bad {
		if err := s.dir.moveToQuarantine(path); err != nil {
			return fmt.Errorf("checkpoints: %w", err)
		}
	}
	return removeTemporary(s.dir.checkpoints())
}
