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
func (s *Store) Digest(ctx context.Context) (queend.LSN, state.Digest, error) {
	s.checkpointing.Lock()
	var d PeriodicDigest
	s.engine.Locked(func() { d = s.beginDigest() })
	s.finishDigest(engine.Request, &d)
	return d.LSN, d.Digest, s.engine.Log.Wait(ctx, d.LSN)
}

// PeriodicDigest is the digest of the state at an LSN.
type PeriodicDigest struct {
	LSN    queend.LSN   `json:"lsn"`
	Digest state.Digest `json:"digest"`
}

// PeriodicDigest returns the latest digest that a cluster member has taken by itself.
func (s *Store) PeriodicDigest() PeriodicDigest {
	if d := s.periodic.Load(); d != nil {
		return *d
	}
	return PeriodicDigest{}
}

// beginPeriodicDigest is engine.Replica.OnPeriod. It must not wait under the state lock, so it skips
// this period if a checkpoint is being written.
func (s *Store) beginPeriodicDigest() {
	if !s.checkpointing.TryLock() {
		return
	}
	d := s.beginDigest()
	go s.engine.Meters.Run(engine.TaskDigest, func() {
		s.finishDigest(engine.TaskDigest, &d)
		if s.engine.Log.Wait(context.Background(), d.LSN) == nil { // or the record was never committed
			s.periodic.Store(&d)
		}
	})
}

// beginDigest fixes the state. The caller holds s.checkpointing and the state lock.
func (s *Store) beginDigest() (d PeriodicDigest) {
	d.LSN = s.engine.Log.Last()
	d.Digest.Add(s.state.BeginSnapshot())
	return d
}

// finishDigest adds the entities, and releases s.checkpointing.
func (s *Store) finishDigest(job engine.TaskKind, d *PeriodicDigest) {
	defer s.checkpointing.Unlock()
	s.engine.LockedFor(job, func() {
		d.Digest.Add(s.state.WalkSnapshot(true, s.WalkStep, func(entries []byte) {
			s.engine.Unlocked(func() { d.Digest.Add(entries) })
		}))
		s.state.EndSnapshot(false)
	})
}
