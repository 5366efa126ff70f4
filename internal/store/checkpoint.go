package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
)

// checkpoints tracks the checkpoint files. There are at most two chains, the older first. They
// share no file and the log reaches back to the older one, so recovery survives damage to either.
type checkpoints struct {
	chains         []datadir.Chain
	obsolete       []string // files of older chains that are still to be deleted, in this order
	serial         uint64   // the highest number used
	cutBytes       uint64   // how many bytes the log had written at the last checkpoint
	cutAt          int64    // when the last checkpoint began
	seenLSN        queend.LSN
	seenAt         int64           // since when the log has been idle at seenLSN
	covered        queend.LSN      // recovery needs no record through it
	unshippedBytes int64           // of the log that is kept only for the bucket
	spans          int64           // of open jobs in the last checkpoint
	writer         engine.TaskKind // who is writing a checkpoint; backups and snapshots do that too
	ended          bool            // no further checkpoint may begin; see EndJobs
}

// checkpointsMade holds the metrics of checkpoints.
type checkpointsMade struct {
	count atomic.Uint64
	cutAt atomic.Int64 // when the newest began, or when the broker started
}

const (
	// idleAfter is how long the log must be idle before checkpoints are written to empty it.
	idleAfter = 10 * state.Second
	// An idle broker with a base up to smallBase writes checkpoints at once. With a larger base, it
	// waits until the log is a quarter of the base's size, or for idleInterval times the number of largeBase in it.
	largeBase    = 64 << 20
	smallBase    = 4 << 20
	idleInterval = 10 * state.Minute
	// spanWeight is what a span of open jobs adds to that size. Spans compress to a few bytes, which hides their cost.
	spanWeight = 256
)

// checkpointDue reports whether a checkpoint is due, and whether that is because the broker is
// idle. The caller holds s.checkpointing.
func (s *Store) checkpointDue(now int64) (due, idle bool) {
	c := &s.checkpoints
	last := s.engine.Log.Last()
	if last != c.seenLSN {
		c.seenLSN, c.seenAt = last, now
	}
	if s.engine.Tasks.Failing(engine.TaskCheckpoint) {
		return !s.engine.Pausing(engine.TaskCheckpoint), false
	}
	if last == 0 {
		return false, false
	}
	st := s.engine.Log.Stats()
	grown := int64(st.Bytes - c.cutBytes)
	if grown >= s.engine.Config.CheckpointBytes || grown > 0 && s.engine.DiskIsFull() && s.logTooLong() {
		return true, false
	}
	if now-c.cutAt >= s.engine.Config.CheckpointSeconds*state.Second && grown >= s.engine.Config.CheckpointBytes/16 {
		return true, false
	}
	if now-c.seenAt < idleAfter || s.logEmpty(last) {
		return false, false
	}
	base := c.spans * spanWeight
	if n := len(c.chains); n > 0 {
		base += c.chains[n-1].Files[0].Size
	}
	waited := now-c.cutAt >= idleInterval*max(base/largeBase, 1)
	idle = base <= smallBase || st.DiskBytes-c.unshippedBytes >= base/4 || waited
	return idle, idle
}

// logEmpty reports whether both chains include the last record, so that no log is needed.
func (s *Store) logEmpty(last queend.LSN) bool {
	c := &s.checkpoints
	return len(c.chains) == 2 && c.chains[0].LSN() == last && c.chains[1].LSN() == last
}

// CheckpointIfDue writes a checkpoint if one is due. When idle, it writes as many as it takes to
// empty the log.
func (s *Store) CheckpointIfDue() error {
	s.checkpointing.Lock()
	defer s.checkpointing.Unlock()
	if s.engine.Tasks.Failing(engine.TaskCleanup) {
		s.engine.Report(engine.TaskCleanup, s.dropChains())
	} else if s.wal != nil && s.engine.Config.Objects.Store != nil {
		s.engine.Report(engine.TaskCleanup, s.dropLog())
	}
	for range 4 {
		due, idle := s.checkpointDue(s.engine.Config.Now())
		if !due {
			return nil
		}
		if err := s.checkpoint(engine.TaskCheckpoint, idle, idle); err != nil {
			return err
		}
		if !idle {
			return nil
		}
		c := &s.checkpoints
		c.seenLSN = c.chains[len(c.chains)-1].LSN() // its own flush is no traffic, but any later record is
	}
	return nil
}

// CheckpointNow writes a checkpoint whether or not one is due: a base if base is set, or
// else whichever kind is best. With flushFirst the next start has nothing to replay.
func (s *Store) CheckpointNow(base, flushFirst bool) error {
	s.checkpointing.Lock()
	defer s.checkpointing.Unlock()
	return s.checkpoint(engine.Request, base, flushFirst)
}

// Chains returns the checkpoint chains that are kept, the older first.
func (s *Store) Chains() []datadir.Chain {
	s.checkpointing.Lock()
	defer s.checkpointing.Unlock()
	return s.checkpoints.chains
}

// wantsBase reports whether the next checkpoint should be a base, because there is none, or the
// deltas or the retained log have grown too large. If a base is tiny compared with the log between
// two checkpoints, every checkpoint is a base, so that less log is kept and its files are reused
// sooner.
func (s *Store) wantsBase() bool {
	c := &s.checkpoints
	if len(c.chains) == 0 {
		return true
	}
	newest := &c.chains[len(c.chains)-1]
	base := newest.Files[0].Size
	return base <= s.engine.Config.CheckpointBytes/256 || 2*newest.DeltaBytes() > base || s.logTooLong()
}

// LogPerBase is how many times the size of a base the retained log may reach. A much lower value
// makes a busy broker with a million idle partitions spend a tenth of its time on bases. The price
// is disk space, and that recovery reads all of the retained log.
const LogPerBase = 64

// logPerLargeBase applies to the part of a base beyond largeBase, which is mostly packed partitions and cheaper to
// write.
const logPerLargeBase = 8

// logTooLong reports whether the retained log is large enough to justify a new base. The limit is
// lower on a full disk.
func (s *Store) logTooLong() bool {
	chains := s.checkpoints.chains
	if len(chains) == 0 {
		return false
	}
	base := chains[len(chains)-1].Files[0].Size
	most := 4 * max(s.engine.Config.CheckpointBytes, base)
	if !s.engine.DiskIsFull() {
		most = max(most, LogPerBase*min(base, largeBase)+logPerLargeBase*max(base-largeBase, 0))
	}
	return s.engine.Log.Stats().DiskBytes-s.checkpoints.unshippedBytes > most
}

// checkpoint writes one checkpoint, and deletes the older ones and the log that it replaces. With
// flushFirst it flushes first, so that no record follows it. The caller holds s.checkpointing.
func (s *Store) checkpoint(job engine.TaskKind, base, flushFirst bool) error {
	s.checkpoints.writer = job
	info, err := s.nextCheckpoint(base, flushFirst)
	s.engine.Report(engine.TaskCheckpoint, err)
	if err != nil {
		return err
	}
	s.step("checkpoint")
	s.addToChain(info)
	if info.IsBase() {
		err = s.dropChains()
		s.engine.Report(engine.TaskCleanup, err)
	}
	return err
}

// nextCheckpoint writes the checkpoint that follows the newest one.
func (s *Store) nextCheckpoint(base, flushFirst bool) (datadir.CheckpointInfo, error) {
	c := &s.checkpoints
	if c.ended {
		return datadir.CheckpointInfo{}, engine.ErrRetired
	}
	base = base || s.wantsBase()
	if flushFirst {
		if _, err := s.flush(s.checkpoints.writer); err != nil {
			return datadir.CheckpointInfo{}, err
		}
	}
	c.cutBytes, c.cutAt = s.engine.Log.Stats().Bytes, s.engine.Config.Now()
	lsn, globals := s.cut()
	header := datadir.CheckpointHeader{Serial: c.serial, Base: c.serial, LSN: lsn}
	if !base {
		newest := &c.chains[len(c.chains)-1]
		header.Base, header.Prev = newest.Files[0].Serial, newest.Newest().Serial
	}
	info, err := s.writeCheckpoint(header, globals)
	s.engine.LockedFor(s.checkpoints.writer, func() { s.state.EndSnapshot(err == nil) })
	if err != nil {
		return info, fmt.Errorf("checkpoint %d: %w", header.Serial, err)
	}
	return info, nil
}

// cut begins the snapshot of a checkpoint and gives it the next serial. It returns the LSN and the
// first entries of the snapshot.
func (s *Store) cut() (lsn queend.LSN, globals []byte) {
	s.engine.LockedFor(s.checkpoints.writer, func() {
		globals, lsn = s.state.BeginSnapshot(), s.engine.Log.Last()
		s.state.SavePages()
		s.engine.Log.Roll()
		s.checkpoints.serial++
		if s.engine.Replica != nil {
			s.checkpoints.serial = uint64(s.engine.Replica.Journal.Cut(lsn))
		}
	})
	return lsn, globals
}

// writeCheckpoint writes a checkpoint file and reads it back. The file gets its final name only
// when everything that it refers to is durable.
func (s *Store) writeCheckpoint(header datadir.CheckpointHeader, globals []byte) (_ datadir.CheckpointInfo, err error) {
	if err := s.raiseFormat(); err != nil {
		return datadir.CheckpointInfo{}, err
	}
	suffix := ".delta"
	if header.IsBase() {
		suffix = ".base"
	}
	path := filepath.Join(s.dir.Checkpoints(), fmt.Sprintf("%020d%s", header.Serial, suffix))
	temp := path + ".tmp"
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return datadir.CheckpointInfo{}, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, datadir.RemoveIfThere(temp), datadir.RemoveIfThere(path))
		}
	}()
	if err := errors.Join(s.fillCheckpoint(f, header, globals), f.Close()); err != nil {
		return datadir.CheckpointInfo{}, err
	}
	info, err := datadir.ReadCheckpoint(temp, nil)
	if err != nil {
		return datadir.CheckpointInfo{}, err
	}
	s.step("checkpoint written")
	if err := os.Rename(temp, path); err != nil {
		return datadir.CheckpointInfo{}, err
	}
	if err := datadir.SyncDir(filepath.Dir(path)); err != nil {
		return datadir.CheckpointInfo{}, err
	}
	info.Path = path
	return info, nil
}

// fillCheckpoint writes the snapshot to f and syncs f.
func (s *Store) fillCheckpoint(f *os.File, header datadir.CheckpointHeader, globals []byte) error {
	pacer := s.NewPacer(s.checkpoints.writer, draining, nil)
	w, err := datadir.NewCheckpointWriter(f, header, pacer.Rest)
	if err != nil {
		return err
	}
	if err := w.Add(globals); err != nil {
		return err
	}
	if err := s.writeEntries(w, pacer, header.IsBase()); err != nil {
		return err
	}
	s.step("images")
	durable, err := s.persistThrough(header.LSN)
	if err != nil {
		return err
	}
	return w.Finish(durable)
}

// writeEntries writes the entries of the snapshot, and releases the lock for each write.
func (s *Store) writeEntries(w *datadir.CheckpointWriter, pacer *Pacer, base bool) error {
	var err error
	write := func(entries []byte) {
		if err == nil {
			err = w.Add(entries)
		}
	}
	var rest []byte
	s.engine.LockedFor(s.checkpoints.writer, func() {
		rest = s.state.WalkSnapshot(base, s.WalkStep, func(entries []byte) {
			s.engine.Unlocked(func() {
				write(entries)
				pacer.Rest(0)
				s.step("walking")
			})
		})
		s.checkpoints.spans = s.state.SavedSpans()
	})
	write(rest)
	return err
}

// persistThrough flushes all messages through lsn, and waits until every record so far is durable
// (CL10). It returns the last one. Those after lsn matter because a partition that they delete is not
// flushed, so a start must replay them to find no gap.
func (s *Store) persistThrough(lsn queend.LSN) (last queend.LSN, err error) {
	if _, err := s.flushThrough(s.checkpoints.writer, lsn); err != nil {
		return 0, err
	}
	s.engine.LockedFor(s.checkpoints.writer, func() {
		// A member's start replays as far as its journal reaches.
		if last = s.engine.Log.Last(); s.engine.Replica != nil && last > lsn {
			s.engine.Replica.Journal.Append(last, s.engine.BeginLocal().Encoder.Buf)
		}
	})
	if s.engine.Replica != nil {
		return last, s.engine.SyncLocal()
	}
	return last, s.engine.AwaitSynced(last)
}

// addToChain adds a finished checkpoint to the chains.
func (s *Store) addToChain(info datadir.CheckpointInfo) {
	c := &s.checkpoints
	s.made.count.Add(1)
	s.made.cutAt.Store(c.cutAt)
	if !info.IsBase() {
		newest := &c.chains[len(c.chains)-1]
		newest.Files = append(newest.Files, info)
		return
	}
	c.chains = append(c.chains, datadir.Chain{Files: []datadir.CheckpointInfo{info}})
}

// dropChains keeps the two newest chains, and the log from the older one on.
func (s *Store) dropChains() error {
	c := &s.checkpoints
	for len(c.chains) > 2 {
		// Delete deltas first, so that a crash leaves a shorter but valid chain.
		for _, f := range slices.Backward(c.chains[0].Files) {
			c.obsolete = append(c.obsolete, f.Path)
		}
		c.chains = c.chains[1:]
	}
	for ; len(c.obsolete) > 0; c.obsolete = c.obsolete[1:] {
		if err := datadir.RemoveIfThere(c.obsolete[0]); err != nil {
			return err
		}
		s.step("chain file dropped")
	}
	if len(c.chains) < 2 {
		return nil
	}
	if err := datadir.SyncDir(s.dir.Checkpoints()); err != nil {
		return err
	}
	older := c.chains[0].Newest()
	if s.engine.Replica != nil {
		if err := s.engine.Replica.Journal.DropThrough(queend.LSN(older.Serial)); err != nil {
			return err
		}
	}
	c.covered = older.LSN
	return s.dropLog()
}
