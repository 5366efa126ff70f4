package state

import (
	"slices"

	"queend"
)

// Timestamps are those of some consecutive messages.
type Timestamps struct {
	From  queend.Offset
	Times []int64
}

// At returns the timestamp of a message, if it is among them.
func (t Timestamps) At(off queend.Offset) (at int64, known bool) {
	if off < t.From || off >= t.From+queend.Offset(len(t.Times)) {
		return 0, false
	}
	return t.Times[off-t.From], true
}

// FirstAt returns the first offset from start on whose timestamp is at or after a time, if they can tell.
func (t Timestamps) FirstAt(start queend.Offset, time int64) (off queend.Offset, known bool) {
	i, _ := slices.BinarySearch(t.Times, time)
	return max(t.From+queend.Offset(i), start), t.From <= start && i < len(t.Times)
}

// Expiring returns what KeepExpiring has kept.
func (p *Partition) Expiring() Timestamps {
	if p.many == nil || len(p.Cold()) > 0 { // a cold run expires as a whole (OS27)
		return Timestamps{}
	}
	return p.many.expiring
}

// KeepExpiring caches the timestamps of the messages that expire next, so that retention need not read a block for
// each. A partition with a single run keeps nothing, because there may be millions of those.
func (p *Partition) KeepExpiring(t Timestamps) {
	if p.many != nil {
		p.many.expiring = t
	}
}
