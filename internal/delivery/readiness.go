package delivery

import (
	"queend"
	"queend/internal/state"
)

// Readiness is what a lane can offer now.
type Readiness uint8

const (
	_       Readiness = iota
	Idle              // nothing to deliver
	Waiting           // something, at a known time
	Ready             // something now, or only the disk can tell
)

// Position is how far a group is on a partition: its row, or what its
// registration implies.
type Position struct {
	Cursor    *state.Cursor // nil: implied
	Committed queend.Offset
}

// Next is the offset a claim would begin at.
func (pos Position) Next(p *state.Partition) queend.Offset { return max(pos.Committed+1, p.Start) }

// UpdateReadiness looks at a lane and puts it where it belongs: into the ring, on
// the wheel, or nowhere.
func (d *Dispatcher) UpdateReadiness(p *state.Partition, g *state.Group) {
	d.updateReadinessAt(p, g, d.Now())
}

func (d *Dispatcher) updateReadinessAt(p *state.Partition, g *state.Group, now int64) {
	if p.Ordinal < 0 {
		return
	}
	switch status, due := d.ReadinessOf(p, g, now); status {
	case Ready:
		Of(g).Ready.add(p)
		d.wakeFor(g, p)
	case Waiting:
		d.Arm(p, g, due)
	case Idle:
		Of(g).Alarms.mute(p.Ordinal)
	}
}

func (d *Dispatcher) UpdateAllGroups(p *state.Partition) {
	if len(p.Queue.Groups) == 0 {
		return
	}
	now := d.Now() // once: reading the clock costs as much as the rest
	for _, g := range p.Queue.Groups {
		d.updateReadinessAt(p, g, now)
	}
}

// ReadinessOf says what a lane can offer at now, and when it may offer more, from
// memory alone. Where only the disk could tell it says ready; the claim,
// which reads, finds out.
func (d *Dispatcher) ReadinessOf(p *state.Partition, g *state.Group, now int64) (Readiness, int64) {
	pos := Position{Cursor: p.Cursors.Find(g.ID)}
	if pos.Cursor != nil {
		pos.Committed = pos.Cursor.Committed
		if pos.Cursor.Leased(now) {
			return Waiting, nextLeaseCheck(pos.Cursor.Inflight.LeaseUntil, now)
		}
	} else {
		var ready bool
		if pos.Committed, ready = d.KnownImpliedOffset(g, p); !ready {
			return Ready, 0
		}
	}
	next := pos.Next(p)
	if next >= p.End {
		if pos.Committed < p.End-1 {
			return Ready, 0 // to be sealed (R9)
		}
		return Idle, 0
	}
	first, known := KnownTimestamp(g, p, next)
	due := d.VisibleAt(p, pos, first, known)
	if due > now {
		return Waiting, due
	}
	return Ready, 0
}

// leaseStep is the time between the instants at which leases are first looked at,
// microseconds. It is the width of a slot of the wheel, which then takes one wake for it.
const leaseStep = 1 << 16

// nextLeaseCheck is when to look next at a lease that ends at until: a little early, together
// with others, and at its very end only if it is still held then. Otherwise every pop
// would wake a thread once more, a lease time after its ack.
func nextLeaseCheck(until, now int64) int64 {
	if early := until - until%leaseStep; early > now {
		return early
	}
	return until
}

// VisibleAt is when the first pending message may be delivered (R50, R51,
// A2). When its stamp is not known the answer is a time that is not too late.
func (d *Dispatcher) VisibleAt(p *state.Partition, pos Position, first int64, known bool) int64 {
	o := &p.Queue.Options
	due := int64(0)
	if pos.Cursor != nil && pos.Cursor.Inflight != nil {
		due = pos.Cursor.Inflight.NotBefore
	}
	if !known {
		// Not the newest message, so at most as new as it.
		if p.LastPush+max(o.DelayedProcessing, o.WindowBuffer)*state.Second > d.Now() {
			first = 0
		} else {
			first = p.LastPush
		}
	}
	if o.DelayedProcessing > 0 {
		due = max(due, first+o.DelayedProcessing*state.Second)
	}
	if o.WindowBuffer > 0 && !pos.Redelivers(p) {
		due = max(due, d.windowEnd(p, pos, first))
	}
	return due
}

// windowEnd is when windowBuffer lets the lane go (R51): a window after its
// first pending message or the last delivery, at once with a full batch; in
// quiet mode a window after the newest message.
func (d *Dispatcher) windowEnd(p *state.Partition, pos Position, first int64) int64 {
	window := p.Queue.Options.WindowBuffer * state.Second
	if d.Config.QuietWindow {
		return p.LastPush + window
	}
	if int64(p.End-pos.Next(p)) >= d.Config.WindowBatch {
		return 0
	}
	if pos.Cursor != nil {
		first = max(first, pos.Cursor.LastDelivery)
	}
	return first + window
}

// Redelivers reports whether the next message was delivered before: such ones
// are never held by a window.
func (pos Position) Redelivers(p *state.Partition) bool {
	if pos.Cursor == nil || pos.Cursor.Inflight == nil || pos.Cursor.Inflight.Attempts == 0 {
		return false
	}
	return pos.Next(p) <= pos.Cursor.Inflight.AttemptEnd
}
