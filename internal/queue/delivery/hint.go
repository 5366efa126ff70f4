package delivery

import (
	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// Hint holds what a pop has read from disk about a partition that is not ready yet. Without it,
// ReadinessOf would call the partition ready again and again, and each pop would repeat the read.
// Seed and First tell whether the hint still applies.
type Hint struct {
	Seed      int64         // the group's start time that Committed was found for
	Committed queend.Offset // the implied offset of a group without a cursor
	First     queend.Offset // a message that may be delayed, or NoOffset
	Time      int64         // the timestamp of First
}

// LearnPositions makes the position of every active group on a partition known without a lookup, and
// reports whether it has. If not, the lookup must load first. A position among offloaded messages stays
// unknown, because a local lookup only estimates it, and a pop would then deliver too much.
func LearnPositions(lookup *store.IDLookup, p *state.Partition) (ready bool) {
	ready = true
	for g := range p.Queue.ActiveGroups {
		if _, known := PositionOf(nil, g, p); known {
			continue
		}
		pos, exact := PositionOf(lookup, g, p)
		if exact && pos.Committed+1 >= p.LocalStart() {
			Of(g).SetHint(p.ID, Hint{Seed: g.SeedFor(p), Committed: pos.Committed, First: queend.NoOffset})
		}
		ready = ready && exact
	}
	return ready
}

// SetHint keeps a hint about a partition.
func (g *Group) SetHint(p queend.PartitionID, hint Hint) {
	if g.Hints == nil {
		g.Hints = map[queend.PartitionID]Hint{}
	}
	g.Hints[p] = hint
}

// KnownTimestamp returns the timestamp of a message, if the tail or a Hint has it.
func KnownTimestamp(g *state.Group, p *state.Partition, off queend.Offset) (int64, bool) {
	if at, known := p.TimeInTail(off); known {
		return at, true
	}
	s, seen := Of(g).Hints[p.ID]
	return s.Time, seen && s.First == off
}
