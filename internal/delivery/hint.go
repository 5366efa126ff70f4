package delivery

import (
	"queend"
	"queend/internal/state"
)

// Hint is what only the disk could tell about a lane: pops note it, so that
// looking at the lane from memory does not call it ready again and again. It
// is a hint that is checked against what it is about.
type Hint struct {
	Seed      int64         // it was implied by this registration
	Committed queend.Offset // cursor of a lane without a row
	First     queend.Offset // a message that may have to wait, NoOffset: none
	Time      int64         // its stamp
}

// KnownImpliedOffset is implied, or what a pop has read.
func (d *Dispatcher) KnownImpliedOffset(g *state.Group, p *state.Partition) (committed queend.Offset, ready bool) {
	if committed, ready = d.store.ImpliedOffset(g, p, nil); ready {
		return committed, true
	}
	s, seen := Of(g).Hints[p.ID]
	return s.Committed, seen && s.Seed == g.SeedFor(p)
}

// KnownTimestamp is the stamp of a message that is in memory or that a pop has read.
func KnownTimestamp(g *state.Group, p *state.Partition, off queend.Offset) (int64, bool) {
	if at, known := p.TimeInTail(off); known {
		return at, true
	}
	s, seen := Of(g).Hints[p.ID]
	return s.Time, seen && s.First == off
}
