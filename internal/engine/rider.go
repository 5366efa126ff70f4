package engine

import "queend/internal/state"

// Rider is a part of a transaction that another package plans: key-value operations or timers (X3).
type Rider interface {
	// Plan adds the rider's events to a record, under the state lock. The record may still be
	// discarded, and Plan be called again, so it must change nothing else but its own results. ready
	// is false if Load must run first. A *Rollback ends the transaction with status 200, and any
	// other error refuses it.
	Plan(rec *state.Record) (ready bool, err error)

	// Load reads from disk what the last Plan has missed, if anything. It runs without the lock.
	Load() error
}

// Rollback is the reason why a transaction did not commit.
type Rollback struct {
	Reason string // for programs
	Text   string // for people
}

// Error returns the text for the client.
func (r *Rollback) Error() string { return r.Text }
