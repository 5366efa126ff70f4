package broker

import (
	"cmp"
	"slices"

	"queend"
)

// MessageCounts are figures of a partition, a queue or more.
type MessageCounts struct {
	Total      int64 // retained
	Pending    int64 // of these, above the lowest cursor among the groups
	Processing int64 // of the pending, under live leases
	Completed  int64 // retained, and at or below the lowest cursor
	DeadLetter int64 // dead letters of these messages, whoever filed them
}

// Add adds other counts to c.
func (c *MessageCounts) Add(o MessageCounts) {
	c.Total += o.Total
	c.Pending += o.Pending
	c.Processing += o.Processing
	c.Completed += o.Completed
	c.DeadLetter += o.DeadLetter
}

// standing is how far one group is on a partition, at one instant.
type standing struct {
	row       *row // nil: implied
	committed queend.Offset
	pending   int64   // retained messages above the cursor
	held      stretch // leased part of them; empty without a live lease
}

// next is the first message the group has not consumed, if pending > 0.
func (s *standing) next(p *partition) queend.Offset { return max(s.committed+1, p.start) }

// slowerThan orders groups by their cursors, and at one cursor by the end of their retry
// delay, so that the slowest does not depend on the order of a map.
func (s *standing) slowerThan(o *standing) bool {
	if s.committed != o.committed {
		return s.committed < o.committed
	}
	return s.notBefore() > o.notBefore()
}

func (s *standing) notBefore() int64 {
	if s.row == nil || s.row.lane == nil {
		return 0
	}
	return s.row.lane.notBefore
}

// unread is the standing of a group that has consumed nothing that is retained.
func (p *partition) unread() standing {
	return standing{committed: p.start - 1, pending: p.retained(), held: stretch{0, -1}}
}

// standing reads how far a group is. The caller holds the lock.
func (b *Broker) standing(f *finder, g *group, p *partition, now int64) (s standing, ready bool) {
	if s.row = p.rows.find(g.id); s.row != nil {
		s.committed = s.row.committed
	} else if s.committed, ready = b.implied(g, p, f); !ready {
		return s, false
	}
	s.pending = p.pending(s.committed)
	s.held = stretch{0, -1}
	if s.row.live(now) {
		s.held = stretch{s.next(p), min(s.row.lane.batchEnd, p.end-1)}
	}
	return s, true
}

// stretch is a run of offsets, both ends included; empty when to is below from.
type stretch struct{ from, to queend.Offset }

func (s stretch) size() int64 { return int64(max(s.to-s.from+1, 0)) }

// covered counts the offsets that are in at least one of the spans, which it
// sorts.
func covered(spans []stretch) (n int64) {
	slices.SortFunc(spans, func(x, y stretch) int { return cmp.Compare(x.from, y.from) })
	end := queend.NoOffset
	for _, s := range spans {
		s.from = max(s.from, end+1)
		n += s.size()
		end = max(end, s.to)
	}
	return n
}

// glance is what a partition shows at one instant, whoever looks: measured
// from its slowest group.
type glance struct {
	MessageCounts
	lowest queend.Offset // cursor of the slowest group; before everything without groups

	slowest   standing // of that group
	claimable bool     // a pop of some group would get messages, as far as memory knows
}

// glance counts the messages of a partition. Registrations that nobody uses
// do not count (R45). The caller holds the lock.
func (b *Broker) glance(f *finder, p *partition, now int64) (v glance, ready bool) {
	groups := 0
	var room [4]stretch
	held := room[:0]
	ready = true
	for _, g := range p.q.groups {
		if !g.popped {
			continue
		}
		s, ok := b.standing(f, g, p, now)
		if !ok {
			ready = false
			continue
		}
		if groups++; groups == 1 || s.slowerThan(&v.slowest) {
			v.slowest = s
		}
		if !v.claimable && s.pending > 0 {
			state, _ := b.lookAt(p, g, now)
			v.claimable = state == laneReady
		}
		if s.held.size() > 0 {
			held = append(held, s.held)
		}
	}
	if groups == 0 {
		v.slowest = p.unread()
	}
	v.lowest = v.slowest.committed
	v.Total = p.retained()
	v.Pending = p.pending(v.lowest)
	v.Processing = covered(held)
	v.Completed = v.Total - v.Pending
	v.DeadLetter = int64(p.letters)
	return v, ready
}

// bytes is what the retained messages take up, in segments as stored and in
// memory; a segment run counts whole while any of it is retained. runs counts
// those.
func (p *partition) bytes() (n int64, runs int) {
	for i := p.runs().At(p.start); i < len(p.runs()); i++ {
		n += int64(p.runs()[i].Bytes)
		runs++
	}
	return n + p.inMemory().bytes, runs
}
