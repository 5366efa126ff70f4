package broker

import "queend"

// row is how far one group is on one partition (docs/rules.md, S12).
// A row without a lease, budget or delay has a nil lane, so that a million
// idle ones stay small.
type row struct {
	group        queend.GroupID `dump:"group"`
	committed    queend.Offset  `dump:"committed"`    // every message at or below it is done
	lastDelivery int64          `dump:"lastDelivery"` // microseconds, for windowBuffer
	settled      queend.ID      `dump:"settled"`      // the lease whose ack settled its whole batch last (R34)
	settledFrom  queend.Offset  `dump:"settledFrom"`  // cursor before that ack; the batch was (settledFrom, settledTo]
	settledTo    queend.Offset  `dump:"settledTo"`
	lane         *lane          `dump:"lane"`
}

// live reports whether the row is leased at now (R3).
func (r *row) live(now int64) bool {
	return r != nil && r.lane != nil && !r.lane.lease.IsZero() && now < r.lane.leaseUntil
}

// clone copies a row for a change, with a lane that may be written to. Rows
// that are in the state are never written to outside apply.
func (r *row) clone() *row {
	c := *r
	c.lane = &lane{}
	if r.lane != nil {
		*c.lane = *r.lane
	}
	return &c
}

// tidy ends a change: counters about messages at or below the cursor go, and
// so does a lane that holds nothing.
func (r *row) tidy() {
	l := r.lane
	if l == nil {
		return
	}
	if l.isolate <= r.committed {
		l.isolate = 0
	}
	if l.headOffset <= r.committed {
		l.headOffset, l.headAttempts = 0, 0
	}
	if *l == (lane{}) {
		r.lane = nil
	}
}

// lane is what a row holds while work is in flight or was interrupted.
type lane struct {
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
func (l *lane) release() {
	l.lease = queend.ID{}
	l.leaseUntil, l.claimed = 0, 0
	l.batchEnd, l.conflated = 0, false
}

// resetAttempts forgets the last delivered span.
func (l *lane) resetAttempts() { l.attemptStart, l.attemptEnd, l.attempts = 0, 0, 0 }

// spanEnd is the last offset of the leased batch, or of the last delivered
// one once its lease has ended. Without either there is nothing whose end
// could be missed: it is before every message.
func (l *lane) spanEnd() queend.Offset {
	switch {
	case l == nil:
		return queend.NoOffset
	case !l.lease.IsZero():
		return l.batchEnd
	case l.attempts > 0:
		return l.attemptEnd
	}
	return queend.NoOffset
}

func (l *lane) isConflated() bool { return l != nil && l.conflated }
