package store

import (
	"queend"
	"queend/internal/state"
)

// ImpliedOffset is the cursor of a group on a partition it has no row on: just
// before the first message stamped at or after what its registration wants
// there (R40, R41). ready is false when only the disk can tell; f, which may
// be nil, then knows what to read.
func (s *Store) ImpliedOffset(g *state.Group, p *state.Partition, lookup *IDLookup) (committed queend.Offset, ready bool) {
	seed := g.SeedFor(p)
	switch {
	case seed <= p.Created:
		return queend.NoOffset, true
	case p.LastPush < seed:
		return p.End - 1, true
	}
	first, ready := lookup.FirstAt(p, seed)
	return first - 1, ready
}
