package query

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// MessageCounts counts the messages of one or more partitions.
type MessageCounts struct {
	Total      int64 // retained
	Pending    int64 // above the slowest group's cursor
	Processing int64 // pending and leased
	Completed  int64 // Total - Pending
	DeadLetter int64 // of all groups
}

// Add adds other counts to c.
func (c *MessageCounts) Add(o MessageCounts) {
	c.Total += o.Total
	c.Pending += o.Pending
	c.Processing += o.Processing
	c.Completed += o.Completed
	c.DeadLetter += o.DeadLetter
}

// progress is a snapshot of one group's position in a partition.
type progress struct {
	cursor    *state.Cursor // nil: implied
	committed queend.Offset
	pending   int64       // retained messages above the cursor
	held      offsetRange // the leased messages, if any
}

// next is the first message the group has not consumed, if pending > 0.
func (s *progress) next(p *state.Partition) queend.Offset { return max(s.committed+1, p.Start) }

// consumed counts the messages at or below the cursor, which a position may have put past the end (X13).
func (s *progress) consumed(p *state.Partition) int64 { return int64(min(s.committed+1, p.End)) }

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

// unread is the progress of a group that has consumed no retained message.
func unread(p *state.Partition) progress {
	return progress{committed: p.Start - 1, pending: p.Retained(), held: offsetRange{0, -1}}
}

// progressOf reads a group's cursor, stored or implied. The caller holds the lock.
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

// offsetRange is inclusive, and empty when to < from.
type offsetRange struct{ from, to queend.Offset }

func (s offsetRange) contains(off queend.Offset) bool { return s.from <= off && off <= s.to }

func (s offsetRange) size() int64 { return int64(max(s.to-s.from+1, 0)) }

// covered returns the size of the union of spans, which it sorts.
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

// partitionSummary is a snapshot of a partition, measured from its slowest group.
type partitionSummary struct {
	MessageCounts

	slowest   progress // unread if there is no group
	claimable bool     // some group is ready, judging from memory
}

// summarize ignores groups that have not popped (R45). The caller holds the lock.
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
	v.Total = p.Retained()
	v.Pending = p.Pending(v.slowest.committed)
	v.Processing = covered(held)
	v.Completed = v.Total - v.Pending
	v.DeadLetter = int64(p.DeadLetters)
	return v, ready
}

// latestTimestamp bounds a retained message's timestamp from above, without a read.
func latestTimestamp(p *state.Partition, off queend.Offset) int64 {
	if off >= p.Flushed {
		at, _ := p.TimeInTail(off)
		return at
	}
	if i := p.Runs().At(off); i < len(p.Runs()) {
		return p.Runs()[i].LastTime
	}
	return p.LastPush
}

// runStartBound bounds a flushed message's timestamp from below.
func runStartBound(p *state.Partition, off queend.Offset) int64 {
	i := p.Runs().At(off)
	if i > 0 && i <= len(p.Runs()) {
		return p.Runs()[i-1].LastTime
	}
	return p.Created
}

// earliestTimestamp bounds a retained message's timestamp from below, without a read.
func earliestTimestamp(p *state.Partition, off queend.Offset) int64 {
	switch {
	case off == p.End-1:
		return p.LastPush
	case off >= p.Flushed:
		at, _ := p.TimeInTail(off)
		return at
	}
	return runStartBound(p, off)
}
