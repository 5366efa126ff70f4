package broker

import "queend"

// readinessHint is what only the disk could tell about a lane: pops note it, so that
// looking at the lane from memory does not call it ready again and again. It
// is a hint that is checked against what it is about.
type readinessHint struct {
	seed      int64         // it was implied by this registration
	committed queend.Offset // cursor of a lane without a row
	first     queend.Offset // a message that may have to wait, NoOffset: none
	time      int64         // its stamp
}

// knownImpliedOffset is implied, or what a pop has read.
func (d *dispatcher) knownImpliedOffset(g *group, p *partition) (committed queend.Offset, ready bool) {
	if committed, ready = d.store.impliedOffset(g, p, nil); ready {
		return committed, true
	}
	s, seen := deliveryOf(g).hints[p.id]
	return s.committed, seen && s.seed == g.seedFor(p)
}

// knownTimestamp is the stamp of a message that is in memory or that a pop has read.
func knownTimestamp(g *group, p *partition, off queend.Offset) (int64, bool) {
	if at, known := p.timeInTail(off); known {
		return at, true
	}
	s, seen := deliveryOf(g).hints[p.id]
	return s.time, seen && s.first == off
}
