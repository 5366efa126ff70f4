package state

import "queend"

// Apart from an ack, a cursor moves in two ways. Passed moves it over messages that the group will not get again,
// and SetTo puts it where a client has asked for. Neither leaves the state of one message to another (R9):
//
//	Part of Inflight          Passed keeps it                                SetTo keeps it
//	lease                     never                                          never
//	Retry, NotBefore          if RetryFor names a later message              never
//	Attempts, Isolate         while a message of that batch is left          never
//	HeadAttempts              if HeadOffset is a later message               never
//	Failures, Errors, Marks   for the later messages                         never
//	Nack, and Cursor.Settled  always, so that an ack can be repeated (R34)   never
//	Cursor.Completed          always                                         before the new offset

// Passed returns the cursor after it has passed the messages up to last.
func (c *Cursor) Passed(last queend.Offset) *Cursor {
	next := c.Clone()
	next.Committed = last
	next.PassMarks()
	f := next.Inflight
	f.Release()
	if f.RetryFor <= next.Committed {
		f.Retry, f.NotBefore = 0, 0
	}
	if f.AttemptEnd <= next.Committed {
		f.ResetAttempts()
	}
	next.Normalize()
	return next
}

// SetTo returns the cursor of a group that begins anew at an offset. c may be nil.
func (c *Cursor) SetTo(group queend.GroupID, next queend.Offset) Cursor {
	set := Cursor{Group: group, Committed: next - 1}
	if c != nil {
		set.LastDelivery, set.Completed = c.LastDelivery, c.Completed.Before(next)
	}
	return set
}

// Within returns the cursor without the state of the messages before start, which have been removed. That is c itself
// if it has no such state, or is nil. A removal leaves a live lease alone, so whoever finds that lease ended calls
// this.
func (c *Cursor) Within(start queend.Offset) *Cursor {
	if c == nil || c.Inflight == nil || c.Inflight.Jobs != nil {
		return c
	}
	if first := max(c.Committed+1, c.Inflight.AttemptStart); first >= start {
		return c
	}
	return c.Passed(start - 1)
}

// HidesOnlyBefore reports whether the lease is the visibility timeout of messages that all lie before an offset.
// Clients of SQS use that timeout as a retry delay, so it ends with its messages.
func (c *Cursor) HidesOnlyBefore(start queend.Offset) bool {
	received := c.Marks().ReceivedFrom(0)
	return len(received) > 0 && received[0].Early != Never && c.Inflight.SpanEnd() < start
}

// EndDelay adds the event that clears the retry delay of an ordered cursor, which may be nil, if it has one.
func EndDelay(rec *Record, p *Partition, cur *Cursor) {
	if cur.InflightOrZero().NotBefore > 0 {
		next := cur.Clone()
		next.Inflight.NotBefore = 0
		next.Normalize()
		rec.Add(&CursorSet{Partition: p.ID, Cursor: *next})
	}
}
