package engine

import (
	"queend"
	"queend/internal/state"
)

// Local commits the records that describe only the segment files of this node. A single node keeps them in the same
// log as all others. A cluster member keeps them in its storage journal, and their LSNs below are positions in that.
type Local struct{ engine *Engine }

// Begin starts a local record. On a cluster member it does not advance the time, because that
// is replicated.
func (l *Local) Begin() *state.Record {
	if l.engine.Replica != nil {
		return state.NewRecord(l.engine.State.LastTimestamp)
	}
	return l.engine.Begin()
}

// Commit is Commit for a local record. The caller follows it with Sync.
func (l *Local) Commit(rec *state.Record) queend.LSN {
	if l.engine.Replica == nil {
		return l.engine.Commit(rec)
	}
	if !rec.Empty() {
		l.engine.Replica.Journal.Append(l.engine.Log.Last(), rec.Encoder.Buf)
		l.engine.State.ApplyRecord(rec.Encoder.Buf)
	}
	return l.Last()
}

// Last returns the LSN of the last record in the log that holds the local ones. During replay
// it is 0.
func (l *Local) Last() queend.LSN {
	switch {
	case l.engine.Log == nil:
		return 0
	case l.engine.Replica != nil:
		return l.engine.Replica.Journal.Last()
	}
	return l.engine.Log.Last()
}

// Synced returns the LSN through which local records would survive a power cut.
func (l *Local) Synced() queend.LSN {
	if l.engine.Replica != nil {
		return l.engine.Replica.Journal.Durable()
	}
	return l.engine.Log.Stats().Synced
}

// Sync makes the local records of a cluster member durable. The log of a single node does that
// by itself.
func (l *Local) Sync() error {
	if l.engine.Replica == nil {
		return nil
	}
	return l.engine.Replica.Journal.Sync()
}
