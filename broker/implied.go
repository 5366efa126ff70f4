package broker

import "queend"

// impliedOffset is the cursor of a group on a partition it has no row on: just
// before the first message stamped at or after what its registration wants
// there (R40, R41). ready is false when only the disk can tell; f, which may
// be nil, then knows what to read.
func (s *storage) impliedOffset(g *group, p *partition, lookup *idLookup) (committed queend.Offset, ready bool) {
	seed := g.seedFor(p)
	switch {
	case seed <= p.created:
		return queend.NoOffset, true
	case p.lastPush < seed:
		return p.end - 1, true
	}
	first, ready := lookup.firstAt(p, seed)
	return first - 1, ready
}
