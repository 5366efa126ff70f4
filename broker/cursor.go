package broker

import "queend"

// cursor is how far one group is on one partition (docs/rules.md, S12).
// A row without a lease, budget or delay has a nil lane, so that a million
// idle ones stay small.
type cursor struct {
	group        queend.GroupID `dump:"group"`
	committed    queend.Offset  `dump:"committed"`    // every message at or below it is done
	lastDelivery int64          `dump:"lastDelivery"` // microseconds, for windowBuffer
	settled      queend.ID      `dump:"settled"`      // the lease whose ack settled its whole batch last (R34)
	settledFrom  queend.Offset  `dump:"settledFrom"`  // cursor before that ack; the batch was (settledFrom, settledTo]
	settledTo    queend.Offset  `dump:"settledTo"`
	inflight     *inflight      `dump:"lane"`
}

// hasLease reports whether the cursor, which may be nil, has a lease, live or expired.
func (c *cursor) hasLease() bool { return c != nil && c.inflight != nil && !c.inflight.lease.IsZero() }

// leased reports whether the cursor has a live lease at now (R3). A lease expires by this
// comparison alone. No event records it, and the delivery package sets a timer for it.
func (c *cursor) leased(now int64) bool { return c.hasLease() && now < c.inflight.leaseUntil }

// clone copies a row for a change, with a lane that may be written to. Rows
// that are in the state are never written to outside apply.
func (c *cursor) clone() *cursor {
	next := *c
	next.inflight = &inflight{}
	if c.inflight != nil {
		*next.inflight = *c.inflight
	}
	return &next
}

// normalize ends a change: counters about messages at or below the cursor go, and
// so does a lane that holds nothing.
func (c *cursor) normalize() {
	l := c.inflight
	if l == nil {
		return
	}
	if l.isolate <= c.committed {
		l.isolate = 0
	}
	if l.headOffset <= c.committed {
		l.headOffset, l.headAttempts = 0, 0
	}
	if *l == (inflight{}) {
		c.inflight = nil
	}
}

// inflight is what a row holds while work is in flight or was interrupted.
type inflight struct {
	lease      queend.ID     `dump:"lease"`      // zero: none. A lease in the past is dead but remembered
	leaseUntil int64         `dump:"leaseUntil"` // microseconds
	batchEnd   queend.Offset `dump:"batchEnd"`
	conflated  bool          `dump:"conflated"` // the leased batch is the newest of its span (R71)
	claimed    int64         `dump:"claimed"`   // when the lease began, microseconds
	retry      int64         `dump:"retry"`     // charges of the budget (R29)
	notBefore  int64         `dump:"notBefore"` // spaced retries (A2): not offered before, microseconds; 0 none
	// The last delivered span and how often one beginning in it was delivered
	// (R10, A3); attempts 0: no delivery since the last clean start.
	attemptStart queend.Offset `dump:"attemptStart"`
	attemptEnd   queend.Offset `dump:"attemptEnd"`
	attempts     int64         `dump:"attempts"`
	// While isolate is above the cursor, messages at or below it go out one
	// per batch (A3); headAttempts counts deliveries of offset committed+1.
	isolate      queend.Offset `dump:"isolate"`
	headOffset   queend.Offset `dump:"headOffset"`
	headAttempts int64         `dump:"headAttempts"`
}

// release ends the lease; what was delivered and charged stays.
func (f *inflight) release() {
	f.lease = queend.ID{}
	f.leaseUntil, f.claimed = 0, 0
	f.batchEnd, f.conflated = 0, false
}

// resetAttempts forgets the last delivered span.
func (f *inflight) resetAttempts() { f.attemptStart, f.attemptEnd, f.attempts = 0, 0, 0 }

// spanEnd is the last offset of the leased batch, or of the last delivered
// one once its lease has ended. Without either there is nothing whose end
// could be missed: it is before every message.
func (f *inflight) spanEnd() queend.Offset {
	switch {
	case f == nil:
		return queend.NoOffset
	case !f.lease.IsZero():
		return f.batchEnd
	case f.attempts > 0:
		return f.attemptEnd
	}
	return queend.NoOffset
}

func (f *inflight) isConflated() bool { return f != nil && f.conflated }
