package engine

import (
	"context"

	"queend"
	"queend/log"
)

// Log is where the engine appends its records. On a single node it is a *log.Log, which describes
// the methods.
type Log interface {
	Append(rec []byte) queend.LSN
	Last() queend.LSN
	Durable() queend.LSN
	Wait(ctx context.Context, lsn queend.LSN) error
	BeginCommitBatch()
	EndTurn() error
	Roll()
	DropThrough(lsn queend.LSN) error
	Err() error
	Stats() log.Stats
	Writer() log.Writer
	Close() error
}

// ReplicatedLog is the Log of a cluster member. A record is durable when a majority has committed
// it and this member has synced it. Each one serves a single Engine. When the member loses the lead
// the log is retired for good: it drops what is appended, and every wait for it fails with
// ErrRetired (CL6).
type ReplicatedLog interface {
	Log
	// Confirm is Wait, and also proves that this member still led at some time after the call. A
	// response that was decided before the call is then not stale (CL14). EndTurn does the same.
	Confirm(ctx context.Context, lsn queend.LSN) error
	// Applied tells the log of a follower that the state has reached a committed record.
	Applied(lsn queend.LSN)
	// Read passes the committed records in (after, through] to visit, which may keep them.
	Read(after, through queend.LSN, visit func(lsn queend.LSN, rec []byte) error) error
}
