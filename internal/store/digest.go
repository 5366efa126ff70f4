package store

import (
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// A digest is computed from the same kind of snapshot as a checkpoint. Writes therefore continue
// meanwhile, and checkpoints do not.

// Digest returns the digest of the logical state at a durable LSN.
func (cp *Checkpointer) Digest(ctx context.Context) (queend.LSN, state.Digest, error) {
	cp.mu.Lock()
	var d PeriodicDigest
	cp.engine.Locked(func() { d = cp.beginDigest() })
	cp.finishDigest(engine.Request, &d)
	return d.LSN, d.Digest, cp.engine.Log.Wait(ctx, d.LSN)
}

// PeriodicDigest is the digest of the state at an LSN.
type PeriodicDigest struct {
	LSN    queend.LSN   `json:"lsn"`
	Digest state.Digest `json:"digest"`
}

// PeriodicDigest returns the latest digest that a cluster member has taken by itself.
func (cp *Checkpointer) PeriodicDigest() PeriodicDigest {
	if d := cp.periodic.Load(); d != nil {
		return *d
	}
	return PeriodicDigest{}
}

// beginPeriodicDigest is engine.Replica.OnPeriod. It must not wait under the state lock, so it skips
// this period if a checkpoint is being written.
func (cp *Checkpointer) beginPeriodicDigest() {
	if !cp.mu.TryLock() {
		return
	}
	d := cp.beginDigest()
	go cp.engine.Meters.Run(engine.TaskDigest, func() {
		cp.finishDigest(engine.TaskDigest, &d)
		if cp.engine.Log.Wait(context.Background(), d.LSN) == nil { // or the record was never committed
			cp.periodic.Store(&d)
		}
	})
}

// beginDigest fixes the state. The caller holds Checkpointer.mu and the state lock.
func (cp *Checkpointer) beginDigest() (d PeriodicDigest) {
	d.LSN = cp.engine.Log.Last()
	d.Digest.Add(cp.state.BeginSnapshot())
	return d
}

// finishDigest adds the entities, and releases Checkpointer.mu.
func (cp *Checkpointer) finishDigest(job engine.TaskKind, d *PeriodicDigest) {
	defer cp.mu.Unlock()
	cp.engine.LockedFor(job, func() {
		d.Digest.Add(cp.state.WalkSnapshot(true, cp.WalkStep, func(entries []byte) {
			cp.engine.Unlocked(func() { d.Digest.Add(entries) })
		}))
		cp.state.EndSnapshot(false)
	})
}
