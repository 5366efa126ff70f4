package query

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/delivery"
	"queend/internal/state"
	"queend/internal/store"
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

// progress is how far one group is on a partition, at one instant.
type progress struct {
	cursor    *state.Cursor // nil: implied
	committed queend.Offset
	pending   int64       // retained messages above the cursor
	held      offsetRange // leased part of them; empty without a live lease
}

// next is the first message the group has not consumed, if pending > 0.
func (s *progress) next(p *state.Partition) queend.Offset { return max(s.committed+1, p.Start) }

// slowerThan orders groups by their cursors, and at one cursor by the end of their retry
// delay, so that the slowest does not depend on the order of a map.
func (s *progress) slowerThan(o *progress) bool {
	if s.committed != o.committed {
		return s.committed < o.committed
	}
	return s.notBefore() > o.notBefore()
}

func (s *progress) notBefore() int64 {
	if s.cursor == nil || s.cursor.Inflight == nil {
		return 0
	}
	return s.cursor.Inflight.NotBefore
}

// unread is the standing of a group that has consumed nothing that is retained.
func unread(p *state.Partition) progress {
	return progress{committed: p.Start - 1, pending: p.Retained(), held: offsetRange{0, -1}}
}

// progressOf reads how far a group is. The caller holds the lock.
func (svc *Service) progressOf(lookup *store.IDLookup, g *state.Group, p *state.Partition, now int64) (s progress, ready bool) {
	if s.cursor = p.Cursors.Find(g.ID); s.cursor != nil {
		s.committed = s.cursor.Committed
	} else if s.committed, ready = svc.store.ImpliedOffset(g, p, lookup); !ready {
		return s, false
	}
	s.pending = p.Pending(s.committed)
	s.held = offsetRange{0, -1}
	if s.cursor.Leased(now) {
		s.held = offsetRange{s.next(p), min(s.cursor.Inflight.BatchEnd, p.End-1)}
	}
	return s, true
}

// offsetRange is a run of offsets, both ends included; empty when to is below from.
type offsetRange struct{ from, to queend.Offset }

func (s offsetRange) size() int64 { return int64(max(s.to-s.from+1, 0)) }

// covered counts the offsets that are in at least one of the spans, which it
// sorts.
func covered(spans []offsetRange) (n int64) {
	slices.SortFunc(spans, func(x, y offsetRange) int { return cmp.Compare(x.from, y.from) })
	end := queend.NoOffset
	for _, s := range spans {
		s.from = max(s.from, end+1)
		n += s.size()
		end = max(end, s.to)
	}
	return n
}

// partitionSummary is what a partition shows at one instant, whoever looks: measured
// from its slowest group.
type partitionSummary struct {
	MessageCounts
	lowest queend.Offset // cursor of the slowest group; before everything without groups

	slowest   progress // of that group
	claimable bool     // a pop of some group would get messages, as far as memory knows
}

// summarize counts the messages of a partition. Registrations that nobody uses
// do not count (R45). The caller holds the lock.
func (svc *Service) summarize(lookup *store.IDLookup, p *state.Partition, now int64) (v partitionSummary, ready bool) {
	groups := 0
	var buf [4]offsetRange
	held := buf[:0]
	ready = true
	for _, g := range p.Queue.Groups {
		if !g.Popped {
			continue
		}
		s, ok := svc.progressOf(lookup, g, p, now)
		if !ok {
			ready = false
			continue
		}
		if groups++; groups == 1 || s.slowerThan(&v.slowest) {
			v.slowest = s
		}
		if !v.claimable && s.pending > 0 {
			status, _ := svc.delivery.ReadinessOf(p, g, now)
			v.claimable = status == delivery.Ready
		}
		if s.held.size() > 0 {
			held = append(held, s.held)
		}
	}
	if groups == 0 {
		v.slowest = unread(p)
	}
	v.lowest = v.slowest.committed
	v.Total = p.Retained()
	v.Pending = p.Pending(v.lowest)
	v.Processing = covered(held)
	v.Completed = v.Total - v.Pending
	v.DeadLetter = int64(p.DeadLetters)
	return v, ready
}

// retainedBytes is what the retained messages take up, in segments as stored and in
// memory; a segment run counts whole while any of it is retained. runs counts
// those.
func retainedBytes(p *state.Partition) (n int64, runs int) {
	for i := p.Runs().At(p.Start); i < len(p.Runs()); i++ {
		n += int64(p.Runs()[i].Bytes)
		runs++
	}
	return n + p.CurrentTail().Bytes, runs
}
