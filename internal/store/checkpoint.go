package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"queend"
	"queend/internal/checkpoint"
	"queend/internal/datadir"
	"queend/internal/engine"
	"queend/internal/state"
)

// checkpoints is what the storage knows of them.
// Invariant: at most two chains, older first, that share no file. The log
// reaches back to the older one.
type checkpoints struct {
	chains   []checkpoint.Chain
	obsolete []string // files of older chains that are still to be deleted, in this order
	serial   uint64   // highest number given
	cutBytes uint64   // bytes the log had written at the last cut
	cutAt    int64    // when that was, broker clock
	seenLSN  queend.LSN
	seenAt   int64 // since when the log has not gone beyond seenLSN, but for what checkpoints add
}

// checkpointsMade is what metrics show of them.
type checkpointsMade struct {
	count atomic.Uint64
	cutAt atomic.Int64 // of the newest, else when the broker started; broker clock
}

const (
	// idleAfter is how long nothing must happen before checkpoints go on
	// until the log is empty.
	idleAfter = 10 * state.Second
	// While the base is small an idle checkpoint is free; a large one is
	// written when the log has grown to a part of it, or some time has passed.
	smallBase    = 4 << 20
	idleInterval = 10 * state.Minute
	// RetryAfter is the time between a checkpoint that failed and the next attempt.
	RetryAfter = 5 * state.Second
)

// checkpointDue says whether a checkpoint is due at now, and whether the
// broker is idle. The caller holds b.storage.checkpointing.
func (s *Store) checkpointDue(now int64) (due, idle bool) {
	c := &s.checkpoints
	last := s.Log.Last()
	if last != c.seenLSN {
		c.seenLSN, c.seenAt = last, now
	}
	if s.Jobs.Failing(engine.JobCheckpoint) {
		return now-c.cutAt >= RetryAfter, false
	}
	if last == 0 {
		return false, false
	}
	st := s.Log.Stats()
	grown := int64(st.Bytes - c.cutBytes)
	if grown >= s.Config.CheckpointBytes || grown > 0 && s.DiskIsFull() && s.logTooLong() {
		return true, false
	}
	if now-c.cutAt >= s.Config.CheckpointSeconds*state.Second && grown >= s.Config.CheckpointBytes/16 {
		return true, false
	}
	if now-c.seenAt < idleAfter || s.logEmpty(last) {
		return false, false
	}
	base := int64(0)
	if n := len(c.chains); n > 0 {
		base = c.chains[n-1].Files[0].Size
	}
	idle = base <= smallBase || st.DiskBytes >= base/4 || now-c.cutAt >= idleInterval
	return idle, idle
}

// logEmpty reports whether both chains hold everything through last.
func (s *Store) logEmpty(last queend.LSN) bool {
	c := &s.checkpoints
	return len(c.chains) == 2 && c.chains[0].LSN() == last && c.chains[1].LSN() == last
}

// CheckpointIfDue makes one checkpoint, or when idle as many as it takes.
func (s *Store) CheckpointIfDue(now int64) error {
	s.checkpointing.Lock()
	defer s.checkpointing.Unlock()
	if s.Jobs.Failing(engine.JobCleanup) {
		s.Report(engine.JobCleanup, s.dropChains())
	}
	for range 4 {
		due, idle := s.checkpointDue(now)
		if !due {
			return nil
		}
		if err := s.checkpoint(idle, idle); err != nil {
			return err
		}
		if !idle {
			return nil
		}
		s.checkpoints.seenLSN = s.Log.Last()
	}
	return nil
}

// CheckpointNow writes a checkpoint whether or not one is due: a base if base is set, or
// else whichever kind is best. With flushFirst the next start has nothing to replay.
func (s *Store) CheckpointNow(base, flushFirst bool) error {
	s.checkpointing.Lock()
	defer s.checkpointing.Unlock()
	return s.checkpoint(base, flushFirst)
}

// Chains returns the checkpoint chains that are kept, the older first.
func (s *Store) Chains() []checkpoint.Chain {
	s.checkpointing.Lock()
	defer s.checkpointing.Unlock()
	return s.checkpoints.chains
}

// wantsBase reports whether the next checkpoint should be a base: there is
// none, the deltas have grown, or the log that is kept has. Where a base is next to
// nothing beside the log that it replaces, every checkpoint is one: then less of the log
// is kept, and its files can be written over sooner.
func (s *Store) wantsBase() bool {
	c := &s.checkpoints
	if len(c.chains) == 0 {
		return true
	}
	newest := &c.chains[len(c.chains)-1]
	base := newest.Files[0].Size
	return base <= s.Config.CheckpointBytes/256 || 2*newest.DeltaBytes() > base || s.logTooLong()
}

// LogPerBase is how many times the size of a base the log may grow to. With 4, the bases
// of a million idle partitions cost a busy broker a tenth of its time. The price is disk,
// and a start after a crash reads all of that log, though it replays no more of it.
const LogPerBase = 64

// logTooLong reports whether the log that is kept is worth a base. On a full disk it is
// so much sooner.
func (s *Store) logTooLong() bool {
	chains := s.checkpoints.chains
	if len(chains) == 0 {
		return false
	}
	base := chains[len(chains)-1].Files[0].Size
	most := 4 * max(s.Config.CheckpointBytes, base)
	if !s.DiskIsFull() {
		most = max(most, LogPerBase*base)
	}
	return s.Log.Stats().DiskBytes > most
}

// checkpoint makes one checkpoint and drops what it makes superfluous. With
// settle the tail is flushed before the cut, so that nothing of the log is
// left after it. The caller holds b.storage.checkpointing.
func (s *Store) checkpoint(base, settle bool) error {
	info, err := s.nextCheckpoint(base, settle)
	if s.Report(engine.JobCheckpoint, err); err != nil {
		return err
	}
	s.step("checkpoint")
	s.addToChain(info)
	if info.IsBase() {
		err = s.dropChains()
		s.Report(engine.JobCleanup, err)
	}
	return err
}

// nextCheckpoint writes the checkpoint that follows the newest one.
func (s *Store) nextCheckpoint(base, settle bool) (checkpoint.Info, error) {
	c := &s.checkpoints
	base = base || s.wantsBase()
	if settle {
		if _, err := s.Flush(); err != nil {
			return checkpoint.Info{}, err
		}
	}
	c.serial++
	header := checkpoint.Header{Serial: c.serial, Base: c.serial}
	if !base {
		newest := &c.chains[len(c.chains)-1]
		header.Base, header.Prev = newest.Files[0].Serial, newest.Newest().Serial
	}
	c.cutBytes, c.cutAt = s.Log.Stats().Bytes, s.Config.Now()
	info, err := s.writeCheckpoint(header)
	s.Locked(func() { s.State.EndSnapshot(err == nil) })
	if err != nil {
		return info, fmt.Errorf("checkpoint %d: %w", header.Serial, err)
	}
	return info, nil
}

// writeCheckpoint cuts, writes and verifies a checkpoint file. It appears
// under its name only when everything it stands for is safe.
func (s *Store) writeCheckpoint(header checkpoint.Header) (_ checkpoint.Info, err error) {
	suffix := ".delta"
	if header.IsBase() {
		suffix = ".base"
	}
	path := filepath.Join(s.dir.Checkpoints(), fmt.Sprintf("%020d%s", header.Serial, suffix))
	temp := path + ".tmp"
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return checkpoint.Info{}, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, datadir.RemoveIfThere(temp), datadir.RemoveIfThere(path))
		}
	}()
	if err := errors.Join(s.fillCheckpoint(f, header), f.Close()); err != nil {
		return checkpoint.Info{}, err
	}
	info, err := checkpoint.Read(temp, nil)
	if err != nil {
		return checkpoint.Info{}, err
	}
	s.step("checkpoint written")
	if err := os.Rename(temp, path); err != nil {
		return checkpoint.Info{}, err
	}
	if err := datadir.SyncDir(filepath.Dir(path)); err != nil {
		return checkpoint.Info{}, err
	}
	info.Path = path
	return info, nil
}

// fillCheckpoint cuts the state, writes it to f and syncs f.
func (s *Store) fillCheckpoint(f *os.File, header checkpoint.Header) error {
	var globals []byte
	s.Locked(func() {
		globals, header.LSN = s.State.BeginSnapshot(), s.Log.Last()
		s.Log.Roll()
	})
	w, err := checkpoint.NewWriter(f, header, s.pacer().spread)
	if err != nil {
		return err
	}
	if err := w.Add(globals); err != nil {
		return err
	}
	if err := s.writeEntries(w, header.IsBase()); err != nil {
		return err
	}
	s.step("images")
	durable, err := s.persistThrough(header.LSN)
	if err != nil {
		return err
	}
	return w.Finish(durable)
}

// writeEntries walks over the state and writes the images, its own and those
// that apply saved. The lock is given up between short holds.
func (s *Store) writeEntries(w *checkpoint.Writer, base bool) error {
	var err error
	write := func(entries []byte) {
		if err == nil {
			err = w.Add(entries)
		}
	}
	var rest []byte
	s.Locked(func() {
		rest = s.State.WalkSnapshot(base, s.WalkStep, func(entries []byte) {
			s.Unlocked(func() {
				write(entries)
				s.step("walking")
			})
		})
	})
	write(rest)
	return err
}

// persistThrough returns when all messages and ids through lsn are in synced segment
// files and the events that say so, and lsn, are synced. It returns an LSN
// that is.
func (s *Store) persistThrough(lsn queend.LSN) (queend.LSN, error) {
	flushed, err := s.Flush()
	if err != nil {
		return 0, err
	}
	lsn = max(lsn, flushed)
	return lsn, s.AwaitSynced(lsn)
}

// addToChain adds a finished checkpoint to the chains.
func (s *Store) addToChain(info checkpoint.Info) {
	c := &s.checkpoints
	s.made.count.Add(1)
	s.made.cutAt.Store(c.cutAt)
	if !info.IsBase() {
		newest := &c.chains[len(c.chains)-1]
		newest.Files = append(newest.Files, info)
		return
	}
	c.chains = append(c.chains, checkpoint.Chain{Files: []checkpoint.Info{info}})
}

// dropChains keeps the two newest chains, and the log from the older one on.
func (s *Store) dropChains() error {
	c := &s.checkpoints
	for len(c.chains) > 2 {
		// Deltas first: what is left of a chain after a crash is a shorter one.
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
	return s.Log.DropThrough(c.chains[0].LSN())
}
