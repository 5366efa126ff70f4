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
func (b *Broker) checkpointDue(now int64) (due, idle bool) {
	c := &b.storage.checkpoints
	last := b.log.Last()
	if last != c.seenLSN {
		c.seenLSN, c.seenAt = last, now
	}
	if b.jobs.failing(jobCheckpoint) {
		return now-c.cutAt >= retryAfter, false
	}
	if last == 0 {
		return false, false
	}
	st := b.log.Stats()
	grown := int64(st.Bytes - c.cutBytes)
	if grown >= b.cfg.CheckpointBytes || grown > 0 && b.diskIsFull() && b.logTooLong() {
		return true, false
	}
	if now-c.cutAt >= b.cfg.CheckpointSeconds*Second && grown >= b.cfg.CheckpointBytes/16 {
		return true, false
	}
	if now-c.seenAt < idleAfter || b.logEmpty(last) {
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
func (b *Broker) logEmpty(last queend.LSN) bool {
	c := &b.storage.checkpoints
	return len(c.chains) == 2 && c.chains[0].lsn() == last && c.chains[1].lsn() == last
}

// checkpointIfDue makes one checkpoint, or when idle as many as it takes.
func (b *Broker) checkpointIfDue(now int64) error {
	b.storage.checkpointing.Lock()
	defer b.storage.checkpointing.Unlock()
	if b.jobs.failing(jobCleanup) {
		b.report(jobCleanup, b.dropChains())
	}
	for range 4 {
		due, idle := b.checkpointDue(now)
		if !due {
			return nil
		}
		if err := b.checkpoint(idle, idle); err != nil {
			return err
		}
		if !idle {
			return nil
		}
		b.storage.checkpoints.seenLSN = b.log.Last()
	}
	return nil
}

// finalCheckpoint flushes the tails and writes a checkpoint, so that the next start has
// nothing to replay.
func (b *Broker) finalCheckpoint() error {
	b.storage.checkpointing.Lock()
	defer b.storage.checkpointing.Unlock()
	return b.checkpoint(false, true)
}

// wantsBase reports whether the next checkpoint should be a base: there is
// none, the deltas have grown, or the log that is kept has. Where a base is next to
// nothing beside the log that it replaces, every checkpoint is one: then less of the log
// is kept, and its files can be written over sooner.
func (b *Broker) wantsBase() bool {
	c := &b.storage.checkpoints
	if len(c.chains) == 0 {
		return true
	}
	newest := &c.chains[len(c.chains)-1]
	base := newest.files[0].size
	return base <= b.cfg.CheckpointBytes/256 || 2*newest.deltaBytes() > base || b.logTooLong()
}

// logPerBase is how many times the size of a base the log may grow to. With 4, the bases
// of a million idle partitions cost a busy broker a tenth of its time. The price is disk,
// and a start after a crash reads all of that log, though it replays no more of it.
const logPerBase = 64

// logTooLong reports whether the log that is kept is worth a base. On a full disk it is
// so much sooner.
func (b *Broker) logTooLong() bool {
	chains := b.storage.checkpoints.chains
	if len(chains) == 0 {
		return false
	}
	base := chains[len(chains)-1].files[0].size
	most := 4 * max(b.cfg.CheckpointBytes, base)
	if !b.diskIsFull() {
		most = max(most, logPerBase*base)
	}
	return b.log.Stats().DiskBytes > most
}

// checkpoint makes one checkpoint and drops what it makes superfluous. With
// settle the tail is flushed before the cut, so that nothing of the log is
// left after it. The caller holds b.storage.checkpointing.
func (b *Broker) checkpoint(base, settle bool) error {
	info, err := b.nextCheckpoint(base, settle)
	if b.report(jobCheckpoint, err); err != nil {
		return err
	}
	b.storage.step("checkpoint")
	b.addToChain(info)
	if info.isBase() {
		err = b.dropChains()
		b.report(jobCleanup, err)
	}
	return err
}

// nextCheckpoint writes the checkpoint that follows the newest one.
func (b *Broker) nextCheckpoint(base, settle bool) (checkpointInfo, error) {
	c := &b.storage.checkpoints
	base = base || b.wantsBase()
	if settle {
		if _, err := b.flush(); err != nil {
			return checkpointInfo{}, err
		}
	}
	c.serial++
	header := checkpointHeader{serial: c.serial, base: c.serial}
	if !base {
		newest := &c.chains[len(c.chains)-1]
		header.base, header.prev = newest.files[0].serial, newest.newest().serial
	}
	c.cutBytes, c.cutAt = b.log.Stats().Bytes, b.cfg.Now()
	info, err := b.writeCheckpoint(header)
	b.locked(func() { b.state.endSnapshot(err == nil) })
	if err != nil {
		return info, fmt.Errorf("checkpoint %d: %w", header.serial, err)
	}
	return info, nil
}

// writeCheckpoint cuts, writes and verifies a checkpoint file. It appears
// under its name only when everything it stands for is safe.
func (b *Broker) writeCheckpoint(header checkpointHeader) (_ checkpointInfo, err error) {
	suffix := ".delta"
	if header.isBase() {
		suffix = ".base"
	}
	path := filepath.Join(b.storage.dir.checkpoints(), fmt.Sprintf("%020d%s", header.serial, suffix))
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
	if err := errors.Join(b.fillCheckpoint(f, header), f.Close()); err != nil {
		return checkpointInfo{}, err
	}
	info, err := readCheckpoint(temp, nil)
	if err != nil {
		return checkpointInfo{}, err
	}
	b.storage.step("checkpoint written")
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
func (b *Broker) fillCheckpoint(f *os.File, header checkpointHeader) error {
	var globals []byte
	b.locked(func() {
		globals, header.lsn = b.state.beginSnapshot(), b.log.Last()
		b.log.Roll()
	})
	w, err := newCheckpointWriter(f, header, b.pacer().spread)
	if err != nil {
		return err
	}
	if err := w.add(globals); err != nil {
		return err
	}
	if err := b.writeEntries(w); err != nil {
		return err
	}
	b.storage.step("images")
	durable, err := b.persistThrough(header.lsn)
	if err != nil {
		return err
	}
	return w.finish(durable)
}

// writeEntries walks over the state and writes the images, its own and those
// that apply saved. The lock is given up between short holds.
func (b *Broker) writeEntries(w *checkpointWriter) error {
	var err error
	write := func(entries []byte) {
		if err == nil {
			err = w.add(entries)
		}
	}
	var rest []byte
	b.locked(func() {
		rest = b.state.walkSnapshot(w.link.isBase(), b.storage.walkStep, func(entries []byte) {
			b.unlocked(func() {
				write(entries)
				b.storage.step("walking")
			})
		})
	})
	write(rest)
	return err
}

// persistThrough returns when all messages and ids through lsn are in synced segment
// files and the events that say so, and lsn, are synced. It returns an LSN
// that is.
func (b *Broker) persistThrough(lsn queend.LSN) (queend.LSN, error) {
	flushed, err := b.flush()
	if err != nil {
		return 0, err
	}
	lsn = max(lsn, flushed)
	return lsn, b.awaitSynced(lsn)
}

// addToChain adds a finished checkpoint to the chains.
func (b *Broker) addToChain(info checkpointInfo) {
	c := &b.storage.checkpoints
	b.storage.made.count.Add(1)
	b.storage.made.cutAt.Store(c.cutAt)
	if !info.isBase() {
		newest := &c.chains[len(c.chains)-1]
		newest.files = append(newest.files, info)
		return
	}
	c.chains = append(c.chains, chain{files: []checkpointInfo{info}})
}

// dropChains keeps the two newest chains, and the log from the older one on.
func (b *Broker) dropChains() error {
	c := &b.storage.checkpoints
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
		b.storage.step("chain file dropped")
	}
	if len(c.chains) < 2 {
		return nil
	}
	if err := syncDir(b.storage.dir.checkpoints()); err != nil {
		return err
	}
	return b.log.DropThrough(c.chains[0].lsn())
}
