package delivery

import (
	"math"
	"slices"

	"queend"
	"queend/internal/state"
	"queend/sched"
)

// No event records that a lease has expired (see state.Cursor.Leased), so a timer must offer its ordered partitions to
// their groups again. Nearly every lease is acked long before that. Each therefore has a deadline that is removed with
// it, and only the earliest has a timer in the wheel. Jobs have their own ends (jobindex.go).
type leaseEnds struct {
	deadlines sched.Deadlines[queend.ID]
	timer     uint8
	armedAt   int64 // a timer fires at this time, or state.Never
}

// watchLease makes sure that the lease of a cursor, which must be in the index, is examined when it ends.
func (d *Dispatcher) watchLease(f *state.Inflight) {
	if l := d.leases[f.Lease]; f.LeaseUntil < l.examineAt {
		l.examineAt = f.LeaseUntil
		d.ends.deadlines.Set(f.Lease, f.LeaseUntil)
		d.armLeaseTimer(f.LeaseUntil)
	}
}

func (d *Dispatcher) armLeaseTimer(due int64) {
	if due < d.ends.armedAt {
		d.ends.armedAt = due
		d.engine.Wheel.Schedule(due, sched.Key{Kind: d.ends.timer})
	}
}

func (d *Dispatcher) onLeaseTimer(now int64, _ sched.Key) {
	if now < d.ends.armedAt { // an earlier timer has taken the place of this one
		return
	}
	d.ends.armedAt = state.Never
	for _, id := range d.ends.deadlines.Take(now, math.MaxInt) {
		d.examineLease(id, now)
	}
	if next, ok := d.ends.deadlines.Next(); ok {
		d.armLeaseTimer(next)
	}
}

// examineLease offers the partitions on which a lease has expired, and goes on watching those where it was extended.
func (d *Dispatcher) examineLease(id queend.ID, now int64) {
	l := d.leases[id]
	if l == nil { // examining an earlier one has ended it
		return
	}
	l.examineAt = state.Never
	for _, at := range slices.Clone(l.held) { // examining a partition may end the leases of its jobs
		switch cur := at.Partition.Cursors.Find(at.Group.ID); {
		case cur.InflightOrZero().Lease != id:
		case cur.Leased(now):
			d.watchLease(cur.Inflight)
		default:
			d.chargeExpiry(id, cur.Inflight.Claimed, cur.Inflight.LeaseUntil)
			d.updateReadinessAt(at.Partition, at.Group, now)
		}
	}
}
