package broker

import "queend"

// rowSet puts the row of a group on a partition: the result of a claim, an
// ack, an extend, a release or a seek.
type rowSet struct {
	partition queend.PartitionID `dump:"partition"`
	row       row                `dump:"row"`
}

func (v *rowSet) encode(e *encoder) {
	e.byte(kindRowSet)
	e.uint(uint64(v.partition))
	v.row.encode(e)
}

func (v *rowSet) decode(d *decoder) {
	v.partition = queend.PartitionID(d.uint())
	v.row.decode(d)
}

// The parts of a row that are there, as bits in front of it on disk.
const (
	rowSettled byte = 1 << iota
	rowLane
	rowLease
	rowConflated
	rowAttempts
	rowIsolate
)

func (r *row) encode(e *encoder) {
	e.uint(uint64(r.group))
	at := len(e.buf)
	e.byte(0)
	var has byte
	e.offset(r.committed)
	e.int(r.lastDelivery)
	if !r.settled.IsZero() {
		has |= rowSettled
		e.id(r.settled)
		e.offset(r.settledFrom)
		e.offset(r.settledTo)
	}
	if l := r.lane; l != nil {
		has |= rowLane | l.encode(e)
	}
	e.buf[at] = has
}

func (l *lane) encode(e *encoder) (has byte) {
	if !l.lease.IsZero() {
		has |= rowLease
		e.id(l.lease)
		e.int(l.leaseUntil)
		e.int(l.claimed)
	}
	e.offset(l.batchEnd)
	if l.conflated {
		has |= rowConflated
	}
	e.int(l.retry)
	e.int(l.notBefore)
	if l.attempts > 0 {
		has |= rowAttempts
		e.offset(l.attemptStart)
		e.offset(l.attemptEnd)
		e.int(l.attempts)
	}
	if l.isolate != 0 || l.headAttempts != 0 {
		has |= rowIsolate
		e.offset(l.isolate)
		e.offset(l.headOffset)
		e.int(l.headAttempts)
	}
	return has
}

func (r *row) decode(d *decoder) {
	r.group = queend.GroupID(d.uint())
	has := d.byte()
	r.committed = d.offset()
	r.lastDelivery = d.int()
	if has&rowSettled != 0 {
		r.settled = d.id()
		r.settledFrom = d.offset()
		r.settledTo = d.offset()
	}
	if has&rowLane != 0 {
		r.lane = &lane{conflated: has&rowConflated != 0}
		r.lane.decode(d, has)
	}
}

func (l *lane) decode(d *decoder, has byte) {
	if has&rowLease != 0 {
		l.lease = d.id()
		l.leaseUntil = d.int()
		l.claimed = d.int()
	}
	l.batchEnd = d.offset()
	l.retry = d.int()
	l.notBefore = d.int()
	if has&rowAttempts != 0 {
		l.attemptStart = d.offset()
		l.attemptEnd = d.offset()
		l.attempts = d.int()
	}
	if has&rowIsolate != 0 {
		l.isolate = d.offset()
		l.headOffset = d.offset()
		l.headAttempts = d.int()
	}
}
