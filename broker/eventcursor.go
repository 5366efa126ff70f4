package broker

import "queend"

// cursorSet puts the row of a group on a partition: the result of a claim, an
// ack, an extend, a release or a seek.
type cursorSet struct {
	partition queend.PartitionID `dump:"partition"`
	cursor    cursor             `dump:"row"`
}

func (v *cursorSet) encode(e *encoder) {
	e.byte(kindRowSet)
	e.uint(uint64(v.partition))
	v.cursor.encode(e)
}

func (v *cursorSet) decode(d *decoder) {
	v.partition = queend.PartitionID(d.uint())
	v.cursor.decode(d)
}

// The parts of a row that are there, as bits in front of it on disk.
const (
	hasSettled byte = 1 << iota
	hasInflight
	hasLeaseID
	hasConflated
	hasAttempts
	hasIsolate
)

func (c *cursor) encode(e *encoder) {
	e.uint(uint64(c.group))
	at := len(e.buf)
	e.byte(0)
	var has byte
	e.offset(c.committed)
	e.int(c.lastDelivery)
	if !c.settled.IsZero() {
		has |= hasSettled
		e.id(c.settled)
		e.offset(c.settledFrom)
		e.offset(c.settledTo)
	}
	if l := c.inflight; l != nil {
		has |= hasInflight | l.encode(e)
	}
	e.buf[at] = has
}

func (f *inflight) encode(e *encoder) (has byte) {
	if !f.lease.IsZero() {
		has |= hasLeaseID
		e.id(f.lease)
		e.int(f.leaseUntil)
		e.int(f.claimed)
	}
	e.offset(f.batchEnd)
	if f.conflated {
		has |= hasConflated
	}
	e.int(f.retry)
	e.int(f.notBefore)
	if f.attempts > 0 {
		has |= hasAttempts
		e.offset(f.attemptStart)
		e.offset(f.attemptEnd)
		e.int(f.attempts)
	}
	if f.isolate != 0 || f.headAttempts != 0 {
		has |= hasIsolate
		e.offset(f.isolate)
		e.offset(f.headOffset)
		e.int(f.headAttempts)
	}
	return has
}

func (c *cursor) decode(d *decoder) {
	c.group = queend.GroupID(d.uint())
	has := d.byte()
	c.committed = d.offset()
	c.lastDelivery = d.int()
	if has&hasSettled != 0 {
		c.settled = d.id()
		c.settledFrom = d.offset()
		c.settledTo = d.offset()
	}
	if has&hasInflight != 0 {
		c.inflight = &inflight{conflated: has&hasConflated != 0}
		c.inflight.decode(d, has)
	}
}

func (f *inflight) decode(d *decoder, has byte) {
	if has&hasLeaseID != 0 {
		f.lease = d.id()
		f.leaseUntil = d.int()
		f.claimed = d.int()
	}
	f.batchEnd = d.offset()
	f.retry = d.int()
	f.notBefore = d.int()
	if has&hasAttempts != 0 {
		f.attemptStart = d.offset()
		f.attemptEnd = d.offset()
		f.attempts = d.int()
	}
	if has&hasIsolate != 0 {
		f.isolate = d.offset()
		f.headOffset = d.offset()
		f.headAttempts = d.int()
	}
}
