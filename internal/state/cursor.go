package state

import "queend"

// Cursor is how far one group is on one partition (docs/rules.md, S12).
// A row without a lease, budget or delay has a nil lane, so that a million
// idle ones stay small.
type Cursor struct {
	Group        queend.GroupID `dump:"group"`
	Committed    queend.Offset  `dump:"committed"`    // every message at or below it is done
	LastDelivery int64          `dump:"lastDelivery"` // microseconds, for windowBuffer
	Settled      queend.ID      `dump:"settled"`      // the lease whose ack settled its whole batch last (R34)
	SettledFrom  queend.Offset  `dump:"settledFrom"`  // cursor before that ack; the batch was (SettledFrom, SettledTo]
	SettledTo    queend.Offset  `dump:"settledTo"`
	Inflight     *Inflight      `dump:"lane"`
}

// HasLease reports whether the cursor, which may be nil, has a lease, live or expired.
func (c *Cursor) HasLease() bool { return c != nil && c.Inflight != nil && !c.Inflight.Lease.IsZero() }

// Leased reports whether the cursor has a live lease at now (R3). A lease expires by this
// comparison alone. No event records it, and the delivery package sets a timer for it.
func (c *Cursor) Leased(now int64) bool { return c.HasLease() && now < c.Inflight.LeaseUntil }

// Clone copies a row for a change, with a lane that may be written to. Rows
// that are in the state are never written to outside apply.
func (c *Cursor) Clone() *Cursor {
	next := *c
	next.Inflight = &Inflight{}
	if c.Inflight != nil {
		*next.Inflight = *c.Inflight
	}
	return &next
}

// Normalize ends a change: counters about messages at or below the cursor go, and
// so does a lane that holds nothing.
func (c *Cursor) Normalize() {
	l := c.Inflight
	if l == nil {
		return
	}
	if l.Isolate <= c.Committed {
		l.Isolate = 0
	}
	if l.HeadOffset <= c.Committed {
		l.HeadOffset, l.HeadAttempts = 0, 0
	}
	if *l == (Inflight{}) {
		c.Inflight = nil
	}
}

// Inflight is what a row holds while work is in flight or was interrupted.
type Inflight struct {
	Lease      queend.ID     `dump:"lease"`      // zero: none. A lease in the past is dead but remembered
	LeaseUntil int64         `dump:"leaseUntil"` // microseconds
	BatchEnd   queend.Offset `dump:"batchEnd"`
	Conflated  bool          `dump:"conflated"` // the leased batch is the newest of its span (R71)
	Claimed    int64         `dump:"claimed"`   // when the lease began, microseconds
	Retry      int64         `dump:"retry"`     // charges of the budget (R29)
	NotBefore  int64         `dump:"notBefore"` // spaced retries (A2): not offered before, microseconds; 0 none
	// The last delivered span and how often one beginning in it was delivered
	// (R10, A3); attempts 0: no delivery since the last clean start.
	AttemptStart queend.Offset `dump:"attemptStart"`
	AttemptEnd   queend.Offset `dump:"attemptEnd"`
	Attempts     int64         `dump:"attempts"`
	// While isolate is above the cursor, messages at or below it go out one
	// per batch (A3); HeadAttempts counts deliveries of offset committed+1.
	Isolate      queend.Offset `dump:"isolate"`
	HeadOffset   queend.Offset `dump:"headOffset"`
	HeadAttempts int64         `dump:"headAttempts"`
}

// Release ends the lease; what was delivered and charged stays.
func (f *Inflight) Release() {
	f.Lease = queend.ID{}
	f.LeaseUntil, f.Claimed = 0, 0
	f.BatchEnd, f.Conflated = 0, false
}

// ResetAttempts forgets the last delivered span.
func (f *Inflight) ResetAttempts() { f.AttemptStart, f.AttemptEnd, f.Attempts = 0, 0, 0 }

// SpanEnd is the last offset of the leased batch, or of the last delivered
// one once its lease has ended. Without either there is nothing whose end
// could be missed: it is before every message.
func (f *Inflight) SpanEnd() queend.Offset {
	switch {
	case f == nil:
		return queend.NoOffset
	case !f.Lease.IsZero():
		return f.BatchEnd
	case f.Attempts > 0:
		return f.AttemptEnd
	}
	return queend.NoOffset
}

func (f *Inflight) IsConflated() bool { return f != nil && f.Conflated }
