package broker

import "queend"

// readiness is what a lane can offer now.
type readiness uint8

const (
	_         readiness = iota
	laneIdle            // nothing to deliver
	laneWaits           // something, at a known time
	laneReady           // something now, or only the disk can tell
)

// cursor is how far a group is on a partition: its row, or what its
// registration implies.
type cursor struct {
	row       *row // nil: implied
	committed queend.Offset
}

// next is the offset a claim would begin at.
func (c cursor) next(p *partition) queend.Offset { return max(c.committed+1, p.start) }

// consider looks at a lane and puts it where it belongs: into the ring, on
// the wheel, or nowhere.
func (b *Broker) consider(p *partition, g *group) { b.considerAt(p, g, b.now()) }

func (b *Broker) considerAt(p *partition, g *group, now int64) {
	if p.ord < 0 {
		return
	}
	switch state, due := b.lookAt(p, g, now); state {
	case laneReady:
		g.d.ring.add(p)
		b.wakeFor(g, p)
	case laneWaits:
		b.arm(p, g, due)
	case laneIdle:
		g.d.armed.mute(p.ord)
	}
}

func (b *Broker) considerAll(p *partition) {
	if len(p.q.groups) == 0 {
		return
	}
	now := b.now() // once: reading the clock costs as much as the rest
	for _, g := range p.q.groups {
		b.considerAt(p, g, now)
	}
}

// lookAt says what a lane can offer at now, and when it may offer more, from
// memory alone. Where only the disk could tell it says ready; the claim,
// which reads, finds out.
func (b *Broker) lookAt(p *partition, g *group, now int64) (readiness, int64) {
	c := cursor{row: p.rows.find(g.id)}
	if c.row != nil {
		c.committed = c.row.committed
		if c.row.live(now) {
			return laneWaits, leaseLook(c.row.lane.leaseUntil, now)
		}
	} else {
		var ready bool
		if c.committed, ready = b.impliedSeen(g, p); !ready {
			return laneReady, 0
		}
	}
	next := c.next(p)
	if next >= p.end {
		if c.committed < p.end-1 {
			return laneReady, 0 // to be sealed (R9)
		}
		return laneIdle, 0
	}
	first, known := g.timeSeen(p, next)
	due := b.visibleAt(p, c, first, known)
	if due > now {
		return laneWaits, due
	}
	return laneReady, 0
}

// leaseStep is the time between the instants at which leases are first looked at,
// microseconds. It is the width of a slot of the wheel, which then takes one wake for it.
const leaseStep = 1 << 16

// leaseLook is when to look next at a lease that ends at until: a little early, together
// with others, and at its very end only if it is still held then. Otherwise every pop
// would wake a thread once more, a lease time after its ack.
func leaseLook(until, now int64) int64 {
	if early := until - until%leaseStep; early > now {
		return early
	}
	return until
}

// visibleAt is when the first pending message may be delivered (R50, R51,
// A2). When its stamp is not known the answer is a time that is not too late.
func (b *Broker) visibleAt(p *partition, c cursor, first int64, known bool) int64 {
	o := &p.q.opts
	due := int64(0)
	if c.row != nil && c.row.lane != nil {
		due = c.row.lane.notBefore
	}
	if !known {
		// Not the newest message, so at most as new as it.
		if p.lastTime+max(o.DelayedProcessing, o.WindowBuffer)*Second > b.now() {
			first = 0
		} else {
			first = p.lastTime
		}
	}
	if o.DelayedProcessing > 0 {
		due = max(due, first+o.DelayedProcessing*Second)
	}
	if o.WindowBuffer > 0 && !c.redelivers(p) {
		due = max(due, b.windowEnd(p, c, first))
	}
	return due
}

// windowEnd is when windowBuffer lets the lane go (R51): a window after its
// first pending message or the last delivery, at once with a full batch; in
// quiet mode a window after the newest message.
func (b *Broker) windowEnd(p *partition, c cursor, first int64) int64 {
	window := p.q.opts.WindowBuffer * Second
	if b.cfg.QuietWindow {
		return p.lastTime + window
	}
	if int64(p.end-c.next(p)) >= b.cfg.WindowBatch {
		return 0
	}
	if c.row != nil {
		first = max(first, c.row.lastDelivery)
	}
	return first + window
}

// redelivers reports whether the next message was delivered before: such ones
// are never held by a window.
func (c cursor) redelivers(p *partition) bool {
	if c.row == nil || c.row.lane == nil || c.row.lane.attempts == 0 {
		return false
	}
	return c.next(p) <= c.row.lane.attemptEnd
}
