package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/state"
)

// Checkpointer writes the state to checkpoints, and deletes the log and the checkpoints that they make needless.
type Checkpointer struct {
	store    *Store
	engine   *engine.Engine
	state    *state.State
	WalkStep int // entities that a checkpoint saves in one hold of the lock
	made     checkpointsMade
	periodic atomic.Pointer[PeriodicDigest]

	mu             sync.Mutex // held by the checkpoint that runs; guards the rest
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
	ended          bool            // no further checkpoint may begin; see EndTasks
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

// isDue reports whether a checkpoint is due, and whether that is because the broker is
// idle. The caller holds Checkpointer.mu.
func (cp *Checkpointer) isDue(now int64) (due, idle bool) {
	last := cp.engine.Log.Last()
	if last != cp.seenLSN {
		cp.seenLSN, cp.seenAt = last, now
	}
	if cp.engine.Tasks.Failing(engine.TaskCheckpoint) {
		return !cp.engine.Tasks.Pausing(engine.TaskCheckpoint), false
	}
	if last == 0 {
		return false, false
	}
	st := cp.engine.Log.Stats()
	grown := int64(st.Bytes - cp.cutBytes)
	if grown >= cp.engine.Config.CheckpointBytes || grown > 0 && cp.engine.Disk.IsFull() && cp.logTooLong() {
		return true, false
	}
	if now-cp.cutAt >= cp.engine.Config.CheckpointSeconds*state.Second && grown >= cp.engine.Config.CheckpointBytes/16 {
		return true, false
	}
	if now-cp.seenAt < idleAfter || cp.logEmpty(last) {
		return false, false
	}
	base := cp.spans * spanWeight
	if n := len(cp.chains); n > 0 {
		base += cp.chains[n-1].Files[0].Size
	}
	waited := now-cp.cutAt >= idleInterval*max(base/largeBase, 1)
	idle = base <= smallBase || st.DiskBytes-cp.unshippedBytes >= base/4 || waited
	return idle, idle
}

// logEmpty reports whether both chains include the last record, so that no log is needed.
func (cp *Checkpointer) logEmpty(last queend.LSN) bool {
	return len(cp.chains) == 2 && cp.chains[0].LSN() == last && cp.chains[1].LSN() == last
}

// RunIfDue writes a checkpoint if one is due. When idle, it writes as many as it takes to
// empty the log.
func (cp *Checkpointer) RunIfDue() error {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	if cp.engine.Tasks.Failing(engine.TaskCleanup) {
		cp.engine.Tasks.Report(engine.TaskCleanup, cp.dropChains())
	} else if cp.store.wal != nil && cp.engine.Config.Objects.Store != nil {
		cp.engine.Tasks.Report(engine.TaskCleanup, cp.store.dropLog())
	}
	for range 4 {
		due, idle := cp.isDue(cp.engine.Config.Now())
		if !due {
			return nil
		}
		if err := cp.checkpoint(engine.TaskCheckpoint, idle, idle); err != nil {
			return err
		}
		if !idle {
			return nil
		}
		cp.seenLSN = cp.chains[len(cp.chains)-1].LSN() // its own flush is no traffic, but any later record is
	}
	return nil
}

// Run writes a checkpoint whether or not one is due: a base if base is set, or
// else whichever kind is best. With flushFirst the next start has nothing to replay.
func (cp *Checkpointer) Run(base, flushFirst bool) error {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	return cp.checkpoint(engine.Request, base, flushFirst)
}

// Chains returns the checkpoint chains that are kept, the older first.
func (cp *Checkpointer) Chains() []datadir.Chain {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	return cp.chains
}

// wantsBase reports whether the next checkpoint should be a base, because there is none, or the
// deltas or the retained log have grown too large. If a base is tiny compared with the log between
// two checkpoints, every checkpoint is a base, so that less log is kept and its files are reused
// sooner.
func (cp *Checkpointer) wantsBase() bool {
	if len(cp.chains) == 0 {
		return true
	}
	newest := &cp.chains[len(cp.chains)-1]
	base := newest.Files[0].Size
	return base <= cp.engine.Config.CheckpointBytes/256 || 2*newest.DeltaBytes() > base || cp.logTooLong()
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
func (cp *Checkpointer) logTooLong() bool {
	chains := cp.chains
	if len(chains) == 0 {
		return false
	}
	base := chains[len(chains)-1].Files[0].Size
	most := 4 * max(cp.engine.Config.CheckpointBytes, base)
	if !cp.engine.Disk.IsFull() {
		most = max(most, LogPerBase*min(base, largeBase)+logPerLargeBase*max(base-largeBase, 0))
	}
	return cp.engine.Log.Stats().DiskBytes-cp.unshippedBytes > most
}

// checkpoint writes one checkpoint, and deletes the older ones and the log that it replaces. With
// flushFirst it flushes first, so that no record follows it. The caller holds Checkpointer.mu.
func (cp *Checkpointer) checkpoint(job engine.TaskKind, base, flushFirst bool) error {
	cp.writer = job
	info, err := cp.nextCheckpoint(base, flushFirst)
	cp.engine.Tasks.Report(engine.TaskCheckpoint, err)
	if err != nil {
		return err
	}
	cp.store.step("checkpoint")
	cp.addToChain(info)
	if info.IsBase() {
		err = cp.dropChains()
		cp.engine.Tasks.Report(engine.TaskCleanup, err)
	}
	return err
}

// nextCheckpoint writes the checkpoint that follows the newest one.
func (cp *Checkpointer) nextCheckpoint(base, flushFirst bool) (datadir.CheckpointInfo, error) {
	if cp.ended {
		return datadir.CheckpointInfo{}, engine.ErrRetired
	}
	base = base || cp.wantsBase()
	if flushFirst {
		if _, err := cp.store.Flusher.flush(cp.writer); err != nil {
			return datadir.CheckpointInfo{}, err
		}
	}
	cp.cutBytes, cp.cutAt = cp.engine.Log.Stats().Bytes, cp.engine.Config.Now()
	lsn, globals := cp.cut()
	header := datadir.CheckpointHeader{Serial: cp.serial, Base: cp.serial, LSN: lsn}
	if !base {
		newest := &cp.chains[len(cp.chains)-1]
		header.Base, header.Prev = newest.Files[0].Serial, newest.Newest().Serial
	}
	info, err := cp.writeCheckpoint(header, globals)
	cp.engine.LockedFor(cp.writer, func() { cp.state.EndSnapshot(err == nil) })
	if err != nil {
		return info, fmt.Errorf("checkpoint %d: %w", header.Serial, err)
	}
	return info, nil
}

// cut begins the snapshot of a checkpoint and gives it the next serial. It returns the LSN and the
// first entries of the snapshot.
func (cp *Checkpointer) cut() (lsn queend.LSN, globals []byte) {
	cp.engine.LockedFor(cp.writer, func() {
		globals, lsn = cp.state.BeginSnapshot(), cp.engine.Log.Last()
		cp.state.SavePages()
		cp.engine.Log.Roll()
		cp.serial++
		if cp.engine.Replica != nil {
			cp.serial = uint64(cp.engine.Replica.Journal.Cut(lsn))
		}
	})
	return lsn, globals
}

// writeCheckpoint writes a checkpoint file and reads it back. The file gets its final name only
// when everything that it refers to is durable.
func (cp *Checkpointer) writeCheckpoint(
	header datadir.CheckpointHeader, globals []byte,
) (_ datadir.CheckpointInfo, err error) {
	if err := cp.store.RaiseFormat(); err != nil {
		return datadir.CheckpointInfo{}, err
	}
	suffix := ".delta"
	if header.IsBase() {
		suffix = ".base"
	}
	path := filepath.Join(cp.store.dir.Checkpoints(), fmt.Sprintf("%020d%s", header.Serial, suffix))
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
	if err := errors.Join(cp.fillCheckpoint(f, header, globals), f.Close()); err != nil {
		return datadir.CheckpointInfo{}, err
	}
	info, err := datadir.ReadCheckpoint(temp, nil)
	if err != nil {
		return datadir.CheckpointInfo{}, err
	}
	cp.store.step("checkpoint written")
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
func (cp *Checkpointer) fillCheckpoint(f *os.File, header datadir.CheckpointHeader, globals []byte) error {
	pacer := cp.store.NewPacer(cp.writer, draining, nil)
	w, err := datadir.NewCheckpointWriter(f, header, pacer.Rest)
	if err != nil {
		return err
	}
	if err := w.Add(globals); err != nil {
		return err
	}
	if err := cp.writeEntries(w, pacer, header.IsBase()); err != nil {
		return err
	}
	cp.store.step("images")
	durable, err := cp.persistThrough(header.LSN)
	if err != nil {
		return err
	}
	return w.Finish(durable)
}

// writeEntries writes the entries of the snapshot, and releases the lock for each write.
func (cp *Checkpointer) writeEntries(w *datadir.CheckpointWriter, pacer *Pacer, base bool) error {
	var err error
	write := func(entries []byte) {
		if err == nil {
			err = w.Add(entries)
		}
	}
	var rest []byte
	cp.engine.LockedFor(cp.writer, func() {
		rest = cp.state.WalkSnapshot(base, cp.WalkStep, func(entries []byte) {
			cp.engine.Unlocked(func() {
				write(entries)
				pacer.Rest(0)
				cp.store.step("walking")
			})
		})
		cp.spans = cp.state.SavedSpans()
	})
	write(rest)
	return err
}

// persistThrough flushes all messages through lsn, and waits until every record so far is durable
// (CL10). It returns the last one. Those after lsn matter because a partition that they delete is not
// flushed, so a start must replay them to find no gap.
func (cp *Checkpointer) persistThrough(lsn queend.LSN) (last queend.LSN, err error) {
	if _, err := cp.store.Flusher.flushThrough(cp.writer, lsn); err != nil {
		return 0, err
	}
	cp.engine.LockedFor(cp.writer, func() {
		// A member's start replays as far as its journal reaches.
		if last = cp.engine.Log.Last(); cp.engine.Replica != nil && last > lsn {
			cp.engine.Replica.Journal.Append(last, cp.engine.Local.Begin().Encoder.Buf)
		}
	})
	if cp.engine.Replica != nil {
		return last, cp.engine.Local.Sync()
	}
	return last, cp.engine.AwaitSynced(last)
}

// addToChain adds a finished checkpoint to the chains.
func (cp *Checkpointer) addToChain(info datadir.CheckpointInfo) {
	cp.made.count.Add(1)
	cp.made.cutAt.Store(cp.cutAt)
	if !info.IsBase() {
		newest := &cp.chains[len(cp.chains)-1]
		newest.Files = append(newest.Files, info)
		return
	}
	cp.chains = append(cp.chains, datadir.Chain{Files: []datadir.CheckpointInfo{info}})
}

// dropChains keeps the two newest chains, and the log from the older one on.
func (cp *Checkpointer) dropChains() error {
	for len(cp.chains) > 2 {
		// Delete deltas first, so that a crash leaves a shorter but valid chain.
		for _, f := range slices.Backward(cp.chains[0].Files) {
			cp.obsolete = append(cp.obsolete, f.Path)
		}
		cp.chains = cp.chains[1:]
	}
	for ; len(cp.obsolete) > 0; cp.obsolete = cp.obsolete[1:] {
		if err := datadir.RemoveIfThere(cp.obsolete[0]); err != nil {
			return err
		}
		cp.store.step("chain file dropped")
	}
	if len(cp.chains) < 2 {
		return nil
	}
	if err := datadir.SyncDir(cp.store.dir.Checkpoints()); err != nil {
		return err
	}
	older := cp.chains[0].Newest()
	if cp.engine.Replica != nil {
		if err := cp.engine.Replica.Journal.DropThrough(queend.LSN(older.Serial)); err != nil {
			return err
		}
	}
	cp.covered = older.LSN
	return cp.store.dropLog()
}
