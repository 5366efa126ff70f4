package engine

import (
	"queend"
	"queend/internal/state"
)

// Local records describe only the segment files of this node. A single node keeps them in the same
// log as all others. A cluster member keeps them in its storage journal, and their LSNs below are
// positions in that.

// BeginLocal starts a local record. On a cluster member it does not advance the time, because that
// is replicated.
func (e *Engine) BeginLocal() *state.Record {
	if e.Replica != nil {
		return state.NewRecord(e.State.LastTimestamp)
	}
	return e.Begin()
}

// CommitLocal is Commit for a local record. The caller follows it with SyncLocal.
func (e *Engine) CommitLocal(rec *state.Record) queend.LSN {
	if e.Replica == nil {
		return e.Commit(rec)
	}
	if !rec.Empty() {
		e.Replica.Journal.Append(e.Log.Last(), rec.Encoder.Buf)
		e.State.ApplyRecord(rec.Encoder.Buf)
	}
	return e.LastLocal()
}

// LastLocal returns the LSN of the last record in the log that holds the local ones. During replay
// it is 0.
func (e *Engine) LastLocal() queend.LSN {
	switch {
	case e.Log == nil:
		return 0
	case e.Replica != nil:
		return e.Replica.Journal.Last()
	}
	return e.Log.Last()
}

// SyncedLocal returns the LSN through which local records would survive a power cut.
func (e *Engine) SyncedLocal() queend.LSN {
	if e.Replica != nil {
		return e.Replica.Journal.Durable()
	}
	return e.Log.Stats().Synced
}

// SyncLocal makes the local records of a cluster member durable. The log of a single node does that
// by itself.
func (e *Engine) SyncLocal() error {
	if e.Replica == nil {
		return nil
	}
	return e.Replica.Journal.Sync()
}
