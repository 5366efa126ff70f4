package state

import (
	"math"

	"queend"
	"queend/internal/disk/codec"
)

// CursorSet replaces the cursor of a group on a partition. It is the result of a claim, an ack, a
// lease extension, a release or a seek.
type CursorSet struct {
	Partition queend.PartitionID `dump:"partition"`
	Cursor    Cursor             `dump:"row"`
}

func (v *CursorSet) encode(e *codec.Encoder) {
	e.Byte(kindCursorSet)
	e.Uint(uint64(v.Partition))
	v.Cursor.encode(e)
}

func (v *CursorSet) decode(d *codec.Decoder) {
	v.Partition = queend.PartitionID(d.Uint())
	v.Cursor.decode(d)
}

// The flag bits that say which optional parts an encoded cursor has.
const (
	hasSettled byte = 1 << iota
	hasInflight
	hasLeaseID
	hasConflated
	hasAttempts
	hasIsolate
	hasWorker // this and the following part need format 2
	hasRetryFor
)

// All flag bits are taken, so further parts precede the cursor, in this order. Each begins with a
// number that no group has.
const (
	completedFirst = math.MaxUint64 - 3 // Cursor.Completed, which needs format 7
	failuresFirst  = math.MaxUint64 - 2 // Failures, which need format 6
	marksFirst     = math.MaxUint64 - 1 // Marks, which need format 5
	errorsFirst    = math.MaxUint64     // WorkerErrors, which need format 5
	nackFirst      = 0                  // a Nack, which needs format 4
)

func (c *Cursor) encode(e *codec.Encoder) {
	if c.Jobs() != nil {
		panic("broker: a cursor was copied with its open jobs, and would forget which are done")
	}
	if c.Completed != (OffsetRange{}) {
		e.Uint(completedFirst)
		e.Offset(c.Completed.From)
		e.Offset(c.Completed.End)
	}
	if l := c.Inflight; l != nil && l.Failures != nil {
		e.Uint(failuresFirst)
		l.Failures.encode(e)
	}
	if l := c.Inflight; l != nil && l.Marks != nil {
		e.Uint(marksFirst)
		l.Marks.encode(e)
	}
	if l := c.Inflight; l != nil && l.Errors != nil {
		e.Uint(errorsFirst)
		l.Errors.encode(e)
	}
	if l := c.Inflight; l != nil && l.Nack != nil {
		e.Uint(nackFirst)
		l.Nack.encode(e)
	}
	e.Uint(uint64(c.Group))
	at := len(e.Buf)
	e.Byte(0)
	var has byte
	e.Offset(c.Committed)
	e.Int(c.LastDelivery)
	if !c.Settled.IsZero() {
		has |= hasSettled
		e.ID(c.Settled)
		e.Offset(c.SettledFrom)
		e.Offset(c.SettledTo)
	}
	if l := c.Inflight; l != nil {
		has |= hasInflight | l.encode(e)
	}
	e.Buf[at] = has
}

func (f *Inflight) encode(e *codec.Encoder) (has byte) {
	if !f.Lease.IsZero() {
		has |= hasLeaseID
		e.ID(f.Lease)
		e.Int(f.LeaseUntil)
		e.Int(f.Claimed)
	}
	e.Offset(f.BatchEnd)
	if f.Conflated {
		has |= hasConflated
	}
	e.Int(f.Retry)
	e.Int(f.NotBefore)
	if f.Attempts > 0 {
		has |= hasAttempts
		e.Offset(f.AttemptStart)
		e.Offset(f.AttemptEnd)
		e.Int(f.Attempts)
	}
	if f.Isolate != 0 || f.HeadAttempts != 0 {
		has |= hasIsolate
		e.Offset(f.Isolate)
		e.Offset(f.HeadOffset)
		e.Int(f.HeadAttempts)
	}
	if f.Worker != "" {
		has |= hasWorker
		e.Text(f.Worker)
	}
	if f.RetryFor != 0 {
		has |= hasRetryFor
		e.Offset(f.RetryFor)
	}
	return has
}

func (c *Cursor) decode(d *codec.Decoder) {
	var failures *Failures
	var marks *Marks
	var errors *WorkerErrors
	var nack *Nack
	number := d.Uint()
	if number == completedFirst {
		c.Completed = OffsetRange{d.Offset(), d.Offset()}
		number = d.Uint()
	}
	if number == failuresFirst {
		failures = decodeFailures(d)
		number = d.Uint()
	}
	if number == marksFirst {
		marks = decodeMarks(d)
		number = d.Uint()
	}
	if number == errorsFirst {
		errors = decodeWorkerErrors(d)
		number = d.Uint()
	}
	if number == nackFirst {
		nack = decodeNack(d)
		number = d.Uint()
	}
	if number >= completedFirst || number == nackFirst {
		d.Fail("a cursor is of no group")
	}
	c.Group = queend.GroupID(number)
	has := d.Byte()
	c.Committed = d.Offset()
	c.LastDelivery = d.Int()
	if has&hasSettled != 0 {
		c.Settled = d.ID()
		c.SettledFrom = d.Offset()
		c.SettledTo = d.Offset()
	}
	if has&hasInflight != 0 {
		c.Inflight = &Inflight{
			Conflated: has&hasConflated != 0, Failures: failures, Nack: nack, Errors: errors, Marks: marks,
		}
		c.Inflight.decode(d, has)
	}
}

func (f *Inflight) decode(d *codec.Decoder, has byte) {
	if has&hasLeaseID != 0 {
		f.Lease = d.ID()
		f.LeaseUntil = d.Int()
		f.Claimed = d.Int()
	}
	f.BatchEnd = d.Offset()
	f.Retry = d.Int()
	f.NotBefore = d.Int()
	if has&hasAttempts != 0 {
		f.AttemptStart = d.Offset()
		f.AttemptEnd = d.Offset()
		f.Attempts = d.Int()
	}
	if has&hasIsolate != 0 {
		f.Isolate = d.Offset()
		f.HeadOffset = d.Offset()
		f.HeadAttempts = d.Int()
	}
	if has&hasWorker != 0 {
		f.Worker = d.Text()
	}
	if has&hasRetryFor != 0 {
		f.RetryFor = d.Offset()
	}
}
