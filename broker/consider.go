package broker

import "queend"

// readiness is what a lane can offer now.
type readiness uint8

const (
	_                readiness = iota
	partitionIdle              // nothing to deliver
	partitionWaiting           // something, at a known time
	partitionReady             // something now, or only the disk can tell
)

// position is how far a group is on a partition: its row, or what its
// registration implies.
type position struct {
	cursor    *cursor // nil: implied
	committed queend.Offset
}

// next is the offset a claim would begin at.
func (pos position) next(p *partition) queend.Offset { return max(pos.committed+1, p.start) }

// updateReadiness looks at a lane and puts it where it belongs: into the ring, on
// the wheel, or nowhere.
func (d *dispatcher) updateReadiness(p *partition, g *group) { d.updateReadinessAt(p, g, d.now()) }

func (d *dispatcher) updateReadinessAt(p *partition, g *group, now int64) {
	if p.ordinal < 0 {
		return
	}
	switch status, due := d.readinessOf(p, g, now); status {
	case partitionReady:
		deliveryOf(g).ready.add(p)
		d.wakeFor(g, p)
	case partitionWaiting:
		d.arm(p, g, due)
	case partitionIdle:
		deliveryOf(g).alarms.mute(p.ordinal)
	}
}

func (d *dispatcher) updateAllGroups(p *partition) {
	if len(p.queue.groups) == 0 {
		return
	}
	now := d.now() // once: reading the clock costs as much as the rest
	for _, g := range p.queue.groups {
		d.updateReadinessAt(p, g, now)
	}
}

// readinessOf says what a lane can offer at now, and when it may offer more, from
// memory alone. Where only the disk could tell it says ready; the claim,
// which reads, finds out.
func (d *dispatcher) readinessOf(p *partition, g *group, now int64) (readiness, int64) {
	pos := position{cursor: p.cursors.find(g.id)}
	if pos.cursor != nil {
		pos.committed = pos.cursor.committed
		if pos.cursor.leased(now) {
			return partitionWaiting, nextLeaseCheck(pos.cursor.inflight.leaseUntil, now)
		}
	} else {
		var ready bool
		if pos.committed, ready = d.knownImpliedOffset(g, p); !ready {
			return partitionReady, 0
		}
	}
	next := pos.next(p)
	if next >= p.end {
		if pos.committed < p.end-1 {
			return partitionReady, 0 // to be sealed (R9)
		}
		return partitionIdle, 0
	}
	first, known := knownTimestamp(g, p, next)
	due := d.visibleAt(p, pos, first, known)
	if due > now {
		return partitionWaiting, due
	}
	return partitionReady, 0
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

// visibleAt is when the first pending message may be delivered (R50, R51,
// A2). When its stamp is not known the answer is a time that is not too late.
func (d *dispatcher) visibleAt(p *partition, pos position, first int64, known bool) int64 {
	o := &p.queue.options
	due := int64(0)
	if pos.cursor != nil && pos.cursor.inflight != nil {
		due = pos.cursor.inflight.notBefore
	}
	if !known {
		// Not the newest message, so at most as new as it.
		if p.lastPush+max(o.DelayedProcessing, o.WindowBuffer)*Second > d.now() {
			first = 0
		} else {
			first = p.lastPush
		}
	}
	if o.DelayedProcessing > 0 {
		due = max(due, first+o.DelayedProcessing*Second)
	}
	if o.WindowBuffer > 0 && !pos.redelivers(p) {
		due = max(due, d.windowEnd(p, pos, first))
	}
	return due
}

// windowEnd is when windowBuffer lets the lane go (R51): a window after its
// first pending message or the last delivery, at once with a full batch; in
// quiet mode a window after the newest message.
func (d *dispatcher) windowEnd(p *partition, pos position, first int64) int64 {
	window := p.queue.options.WindowBuffer * Second
	if d.cfg.QuietWindow {
		return p.lastPush + window
	}
	if int64(p.end-pos.next(p)) >= d.cfg.WindowBatch {
		return 0
	}
	if pos.cursor != nil {
		first = max(first, pos.cursor.lastDelivery)
	}
	return first + window
}

// redelivers reports whether the next message was delivered before: such ones
// are never held by a window.
func (pos position) redelivers(p *partition) bool {
	if pos.cursor == nil || pos.cursor.inflight == nil || pos.cursor.inflight.attempts == 0 {
		return false
	}
	return pos.next(p) <= pos.cursor.inflight.attemptEnd
}
