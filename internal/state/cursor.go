package state

import (
	"slices"

	"queend"
)

// Cursor is the progress of one group on one partition (docs/rules/rules.md, S12). A stored cursor is
// never modified: a plan changes a Clone and logs it in a CursorSet event. Inflight is nil without
// a lease, retry count or delay, so that a million idle cursors stay small.
type Cursor struct {
	Group        queend.GroupID `dump:"group"`
	Committed    queend.Offset  `dump:"committed"`    // every message at or below it is done
	LastDelivery int64          `dump:"lastDelivery"` // the time of the last claim, for windowBuffer
	Settled      queend.ID      `dump:"settled"`      // the last lease whose whole batch was acked (R34)
	SettledFrom  queend.Offset  `dump:"settledFrom"`  // that batch was (SettledFrom, SettledTo]
	SettledTo    queend.Offset  `dump:"settledTo"`
	// Completed has the latest consecutive messages that acks have completed. It is their outcome, which would be
	// too dear to store for each ack of an ordered queue. It never reaches above Committed.
	Completed OffsetRange `dump:"completed,omitzero"`
	Inflight  *Inflight   `dump:"lane"` // dump keeps the released name
}

// OffsetRange is the messages in [From, End). An empty one is zero.
type OffsetRange struct {
	From queend.Offset `dump:"from"`
	End  queend.Offset `dump:"end"`
}

// Contains reports whether an offset is in the range.
func (r OffsetRange) Contains(off queend.Offset) bool { return r.From <= off && off < r.End }

// Before returns the part of the range before an offset.
func (r OffsetRange) Before(end queend.Offset) OffsetRange {
	if end <= r.From {
		return OffsetRange{}
	}
	return OffsetRange{r.From, min(r.End, end)}
}

// HasLease reports whether the cursor, which may be nil, has a lease, live or expired.
func (c *Cursor) HasLease() bool { return c != nil && c.Inflight != nil && !c.Inflight.Lease.IsZero() }

// Leased reports whether the cursor has a live lease at now (R3). A lease expires by this
// comparison alone. No event records it, and the delivery package sets a timer for it.
func (c *Cursor) Leased(now int64) bool { return c.HasLease() && now < c.Inflight.LeaseUntil }

// InflightOrZero returns the Inflight of a cursor, which may be nil, or a zero one if it has none. The
// caller must not change the result.
func (c *Cursor) InflightOrZero() *Inflight {
	if c == nil || c.Inflight == nil {
		return &noInflight
	}
	return c.Inflight
}

var noInflight Inflight

// Clone returns a copy that a plan may change. The copy always has an Inflight.
func (c *Cursor) Clone() *Cursor {
	return c.CloneInto(new(CursorCopy))
}

// CursorCopy is the memory for a Clone.
type CursorCopy struct {
	cursor   Cursor
	inflight Inflight
}

// CloneInto is Clone with memory that the caller reuses.
func (c *Cursor) CloneInto(to *CursorCopy) *Cursor {
	to.cursor, to.inflight = *c, *c.InflightOrZero()
	to.cursor.Inflight = &to.inflight
	return &to.cursor
}

// Normalize finishes a change. It moves the cursor past messages that were completed out of order, clears the
// counters and errors of messages that are now committed, and drops an Inflight that is empty.
func (c *Cursor) Normalize() {
	l := c.Inflight
	if l == nil {
		return
	}
	c.PassMarks()
	if l.Isolate <= c.Committed {
		l.Isolate = 0
	}
	if l.HeadOffset <= c.Committed || l.HeadAttempts == 0 {
		l.HeadOffset, l.HeadAttempts = 0, 0
	}
	if l.Retry == 0 {
		l.RetryFor = 0
	}
	if l.Failures != nil {
		c.setFailures(slices.Clone(l.Failures.List))
	}
	l.Errors = l.Errors.after(c.Committed)
	if *l == (Inflight{}) {
		c.Inflight = nil
	}
}

// Inflight is the part of a cursor that exists only from a claim until a batch is completed.
type Inflight struct {
	Lease      queend.ID     `dump:"lease"` // zero: none; an expired lease stays until the next claim
	LeaseUntil int64         `dump:"leaseUntil"`
	BatchEnd   queend.Offset `dump:"batchEnd"`
	Conflated  bool          `dump:"conflated"` // the batch is the newest message and stands for the older ones (R71)
	Claimed    int64         `dump:"claimed"`   // when the lease began
	Retry      int64         `dump:"retry"`     // failures charged to the retry budget (R29)
	NotBefore  int64         `dump:"notBefore"` // end of the retry delay, or 0 (A2)
	// The offsets of the last delivered batch, and its attempt number. The next batch counts as
	// another attempt if it begins at one of these offsets (R10, A3). Attempts is 0 if no
	// delivery is outstanding.
	AttemptStart queend.Offset `dump:"attemptStart"`
	AttemptEnd   queend.Offset `dump:"attemptEnd"`
	Attempts     int64         `dump:"attempts"`
	// Messages at or below Isolate are delivered one at a time, to find the one that fails (A3).
	// HeadAttempts counts the deliveries of the message at HeadOffset that no ack has ended.
	Isolate      queend.Offset `dump:"isolate"`
	HeadOffset   queend.Offset `dump:"headOffset"`
	HeadAttempts int64         `dump:"headAttempts"`
	// Worker is the name that the holder of the lease gave itself, if any.
	Worker string `dump:"worker,omitzero"`
	// RetryFor is the message whose failures Retry counts. It is set only if the queue's retryScope
	// is "message".
	RetryFor queend.Offset `dump:"retryFor,omitzero"`
	Failures *Failures     `dump:"failures,omitzero"`
	// Nack is the last nack that ended a lease, if the broker remembers nacks.
	Nack *Nack `dump:"nack"`
	// Errors are what workers have said about the messages that they handed back.
	Errors *WorkerErrors `dump:"errors,omitzero"`
	Marks  *Marks        `dump:"marks,omitzero"`

	// Jobs takes the place of all other fields under parallel delivery. Such a cursor changes by a JobEdit.
	Jobs *Jobs `dump:"jobs,omitzero"`
}

// EndBatch forgets a batch that is complete, with its lease, retries and delay. What is known of later messages
// stays.
func (f *Inflight) EndBatch() {
	*f = Inflight{
		Isolate: f.Isolate, HeadOffset: f.HeadOffset, HeadAttempts: f.HeadAttempts,
		Failures: f.Failures, Errors: f.Errors, Marks: f.Marks,
	}
}

// Release ends the lease. The delivery and retry counts stay.
func (f *Inflight) Release() {
	f.Lease, f.Worker = queend.ID{}, ""
	f.LeaseUntil, f.Claimed = 0, 0
	f.BatchEnd, f.Conflated = 0, false
}

// Uncount notes that the last delivery was not lost. A message that a worker has survived is below the delivery
// limit, even if others have made it lose more deliveries than that (A3).
func (f *Inflight) Uncount(o *Options) { f.HeadAttempts = survived(f.HeadAttempts, o) }

func survived(losses int64, o *Options) int64 {
	if o.MaxDeliveries > 0 {
		losses = min(losses, o.MaxDeliveries)
	}
	return max(losses-1, 0)
}

// ResetAttempts forgets the last delivered batch.
func (f *Inflight) ResetAttempts() { f.AttemptStart, f.AttemptEnd, f.Attempts = 0, 0, 0 }

// SpanEnd returns the last offset of the leased batch, or of the last delivered batch if its lease
// has ended. It returns NoOffset if there is neither.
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
