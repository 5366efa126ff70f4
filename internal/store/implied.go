package store

import (
	"queend"
	"queend/internal/state"
)

// ImpliedOffset returns the committed offset of a group that has no cursor on a partition: the
// offset before the first message at or after the group's start time (R40, R41). ready is false if
// that needs a read, which is then noted in lookup unless lookup is nil.
func ImpliedOffset(g *state.Group, p *state.Partition, lookup *IDLookup) (committed queend.Offset, ready bool) {
	seed := g.SeedFor(p)
	switch {
	case seed <= p.Created:
		return p.First - 1, true
	case p.LastPush < seed:
		return p.End - 1, true
	}
	first, ready := lookup.FirstAt(p, seed)
	return first - 1, ready
}
