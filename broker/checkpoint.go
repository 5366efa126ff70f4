package broker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"queend"
)

// checkpoints is what the storage knows of them.
// Invariant: at most two chains, older first, that share no file. The log
// reaches back to the older one.
type checkpoints struct {
	chains   []chain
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
	idleAfter = 10 * Second
	// While the base is small an idle checkpoint is free; a large one is
	// written when the log has grown to a part of it, or some time has passed.
	smallBase    = 4 << 20
	idleInterval = 10 * Minute
	// retryAfter is the time between a checkpoint that failed and the next attempt.
	retryAfter = 5 * Second
)

// checkpointDue says whether a checkpoint is due at now, and whether the
// broker is idle. The caller holds b.storage.checkpointing.
func (s *storage) checkpointDue(now int64) (due, idle bool) {
	c := &s.checkpoints
	last := s.log.Last()
	if last != c.seenLSN {
		c.seenLSN, c.seenAt = last, now
	}
	if s.jobs.failing(jobCheckpoint) {
		return now-c.cutAt >= retryAfter, false
	}
	if last == 0 {
		return false, false
	}
	st := s.log.Stats()
	grown := int64(st.Bytes - c.cutBytes)
	if grown >= s.cfg.CheckpointBytes || grown > 0 && s.diskIsFull() && s.logTooLong() {
		return true, false
	}
	if now-c.cutAt >= s.cfg.CheckpointSeconds*Second && grown >= s.cfg.CheckpointBytes/16 {
		return true, false
	}
	if now-c.seenAt < idleAfter || s.logEmpty(last) {
		return false, false
	}
	base := int64(0)
	if n := len(c.chains); n > 0 {
		base = c.chains[n-1].files[0].size
	}
	idle = base <= smallBase || st.DiskBytes >= base/4 || now-c.cutAt >= idleInterval
	return idle, idle
}

// logEmpty reports whether both chains hold everything through last.
func (s *storage) logEmpty(last queend.LSN) bool {
	c := &s.checkpoints
	return len(c.chains) == 2 && c.chains[0].lsn() == last && c.chains[1].lsn() == last
}

// checkpointIfDue makes one checkpoint, or when idle as many as it takes.
func (s *storage) checkpointIfDue(now int64) error {
	s.checkpointing.Lock()
	defer s.checkpointing.Unlock()
	if s.jobs.failing(jobCleanup) {
		s.report(jobCleanup, s.dropChains())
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
		s.checkpoints.seenLSN = s.log.Last()
	}
	return nil
}

// checkpointNow writes a checkpoint whether or not one is due: a base if base is set, or
// else whichever kind is best. With flushFirst the next start has nothing to replay.
func (s *storage) checkpointNow(base, flushFirst bool) error {
	s.checkpointing.Lock()
	defer s.checkpointing.Unlock()
	return s.checkpoint(base, flushFirst)
}

// chains returns the checkpoint chains that are kept, the older first.
func (s *storage) chains() []chain {
	s.checkpointing.Lock()
	defer s.checkpointing.Unlock()
	return s.checkpoints.chains
}

// wantsBase reports whether the next checkpoint should be a base: there is
// none, the deltas have grown, or the log that is kept has. Where a base is next to
// nothing beside the log that it replaces, every checkpoint is one: then less of the log
// is kept, and its files can be written over sooner.
func (s *storage) wantsBase() bool {
	c := &s.checkpoints
	if len(c.chains) == 0 {
		return true
	}
	newest := &c.chains[len(c.chains)-1]
	base := newest.files[0].size
	return base <= s.cfg.CheckpointBytes/256 || 2*newest.deltaBytes() > base || s.logTooLong()
}

// logPerBase is how many times the size of a base the log may grow to. With 4, the bases
// of a million idle partitions cost a busy broker a tenth of its time. The price is disk,
// and a start after a crash reads all of that log, though it replays no more of it.
const logPerBase = 64

// logTooLong reports whether the log that is kept is worth a base. On a full disk it is
// so much sooner.
func (s *storage) logTooLong() bool {
	chains := s.checkpoints.chains
	if len(chains) == 0 {
		return false
	}
	base := chains[len(chains)-1].files[0].size
	most := 4 * max(s.cfg.CheckpointBytes, base)
	if !s.diskIsFull() {
		most = max(most, logPerBase*base)
	}
	return s.log.Stats().DiskBytes > most
}

// checkpoint makes one checkpoint and drops what it makes superfluous. With
// settle the tail is flushed before the cut, so that nothing of the log is
// left after it. The caller holds b.storage.checkpointing.
func (s *storage) checkpoint(base, settle bool) error {
	info, err := s.nextCheckpoint(base, settle)
	if s.report(jobCheckpoint, err); err != nil {
		return err
	}
	s.step("checkpoint")
	s.addToChain(info)
	if info.isBase() {
		err = s.dropChains()
		s.report(jobCleanup, err)
	}
	return err
}

// nextCheckpoint writes the checkpoint that follows the newest one.
func (s *storage) nextCheckpoint(base, settle bool) (checkpointInfo, error) {
	c := &s.checkpoints
	base = base || s.wantsBase()
	if settle {
		if _, err := s.flush(); err != nil {
			return checkpointInfo{}, err
		}
	}
	c.serial++
	header := checkpointHeader{serial: c.serial, base: c.serial}
	if !base {
		newest := &c.chains[len(c.chains)-1]
		header.base, header.prev = newest.files[0].serial, newest.newest().serial
	}
	c.cutBytes, c.cutAt = s.log.Stats().Bytes, s.cfg.Now()
	info, err := s.writeCheckpoint(header)
	s.locked(func() { s.state.endSnapshot(err == nil) })
	if err != nil {
		return info, fmt.Errorf("checkpoint %d: %w", header.serial, err)
	}
	return info, nil
}

// writeCheckpoint cuts, writes and verifies a checkpoint file. It appears
// under its name only when everything it stands for is safe.
func (s *storage) writeCheckpoint(header checkpointHeader) (_ checkpointInfo, err error) {
	suffix := ".delta"
	if header.isBase() {
		suffix = ".base"
	}
	path := filepath.Join(s.dir.checkpoints(), fmt.Sprintf("%020d%s", header.serial, suffix))
	temp := path + ".tmp"
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return checkpointInfo{}, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, removeIfThere(temp), removeIfThere(path))
		}
	}()
	if err := errors.Join(s.fillCheckpoint(f, header), f.Close()); err != nil {
		return checkpointInfo{}, err
	}
	info, err := readCheckpoint(temp, nil)
	if err != nil {
		return checkpointInfo{}, err
	}
	s.step("checkpoint written")
	if err := os.Rename(temp, path); err != nil {
		return checkpointInfo{}, err
	}
	if err := syncDir(filepath.Dir(path)); err != nil {
		return checkpointInfo{}, err
	}
	info.path = path
	return info, nil
}

// fillCheckpoint cuts the state, writes it to f and syncs f.
func (s *storage) fillCheckpoint(f *os.File, header checkpointHeader) error {
	var globals []byte
	s.locked(func() {
		globals, header.lsn = s.state.beginSnapshot(), s.log.Last()
		s.log.Roll()
	})
	w, err := newCheckpointWriter(f, header, s.pacer().spread)
	if err != nil {
		return err
	}
	if err := w.add(globals); err != nil {
		return err
	}
	if err := s.writeEntries(w, header.isBase()); err != nil {
		return err
	}
	s.step("images")
	durable, err := s.persistThrough(header.lsn)
	if err != nil {
		return err
	}
	return w.finish(durable)
}

// writeEntries walks over the state and writes the images, its own and those
// that apply saved. The lock is given up between short holds.
func (s *storage) writeEntries(w *checkpointWriter, base bool) error {
	var err error
	write := func(entries []byte) {
		if err == nil {
			err = w.add(entries)
		}
	}
	var rest []byte
	s.locked(func() {
		rest = s.state.walkSnapshot(base, s.walkStep, func(entries []byte) {
			s.unlocked(func() {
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
func (s *storage) persistThrough(lsn queend.LSN) (queend.LSN, error) {
	flushed, err := s.flush()
	if err != nil {
		return 0, err
	}
	lsn = max(lsn, flushed)
	return lsn, s.awaitSynced(lsn)
}

// addToChain adds a finished checkpoint to the chains.
func (s *storage) addToChain(info checkpointInfo) {
	c := &s.checkpoints
	s.made.count.Add(1)
	s.made.cutAt.Store(c.cutAt)
	if !info.isBase() {
		newest := &c.chains[len(c.chains)-1]
		newest.files = append(newest.files, info)
		return
	}
	c.chains = append(c.chains, chain{files: []checkpointInfo{info}})
}

// dropChains keeps the two newest chains, and the log from the older one on.
func (s *storage) dropChains() error {
	c := &s.checkpoints
	for len(c.chains) > 2 {
		// Deltas first: what is left of a chain after a crash is a shorter one.
		for _, f := range slices.Backward(c.chains[0].files) {
			c.obsolete = append(c.obsolete, f.path)
		}
		c.chains = c.chains[1:]
	}
	for ; len(c.obsolete) > 0; c.obsolete = c.obsolete[1:] {
		if err := removeIfThere(c.obsolete[0]); err != nil {
			return err
		}
		s.step("chain file dropped")
	}
	if len(c.chains) < 2 {
		return nil
	}
	if err := syncDir(s.dir.checkpoints()); err != nil {
		return err
	}
	return s.log.DropThrough(c.chains[0].lsn())
}
