package inspect

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// MessageCounts counts the messages of one or more partitions.
type MessageCounts struct {
	Total      int64 // retained
	Pending    int64 // not completed by every group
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
	delivery.Position
	group   *state.Group // nil in the result of unread
	pending int64        // the lag
	held    offsetRange  // the leased messages of an ordered cursor, if any
}

// consumed counts the messages at or below the cursor, which a position may have put past the end (X13), and the
// finished jobs above it.
func (s *progress) consumed(p *state.Partition) int64 {
	return int64(max(min(s.Untouched(), p.End)-p.First, 0)) - s.Cursor.Jobs().Count(p.First, p.End)
}

// leaseEnd returns the end of the group's live lease on a message, or nil.
func (s *progress) leaseEnd(off queend.Offset, now int64) *int64 {
	if job := s.Cursor.Jobs().At(off); job != nil && job.Leased(now) {
		return new(job.Until)
	}
	if s.held.contains(off) && !s.IsDone(off) {
		return new(s.Cursor.Inflight.LeaseUntil)
	}
	return nil
}

// slowerThan orders groups by their next messages, then by the end of their retry delays and by their
// cursors, so that the slowest does not depend on the order of a map.
func (s *progress) slowerThan(o *progress) bool {
	delay := cmp.Compare(o.Cursor.InflightOrZero().NotBefore, s.Cursor.InflightOrZero().NotBefore)
	return cmp.Or(cmp.Compare(s.Next, o.Next), delay, cmp.Compare(s.Committed, o.Committed)) < 0
}

// unread is the progress of a group that has consumed no retained message.
func unread(p *state.Partition) progress {
	return progress{delivery.Position{Committed: p.Start - 1, Next: p.Start}, nil, p.Retained(), offsetRange{0, -1}}
}

// progressOf reads a group's position, unless the lookup must load first. The caller holds the lock.
func progressOf(lookup *store.IDLookup, g *state.Group, p *state.Partition, now int64) (s progress, ready bool) {
	s.Position, ready = delivery.PositionOf(lookup, g, p)
	s.group, s.pending, s.held = g, s.Lag(g, p), offsetRange{0, -1}
	if s.Cursor.Leased(now) {
		s.held = offsetRange{s.Next, min(s.Cursor.Inflight.BatchEnd, p.End-1)}
	}
	return s, ready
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

	slowest   progress // the slowest group's progress, or the result of unread if there is no group
	claimable bool     // some group is ready, judging from memory
}

// summarize ignores groups that have not popped (R45). The caller holds the lock.
func (svc *Queries) summarize(lookup *store.IDLookup, p *state.Partition, now int64) (v partitionSummary, ready bool) {
	groups, behind := 0, 0
	var withJobs []progress
	var buf [4]offsetRange
	held := buf[:0]
	ready = true
	for g := range p.Queue.ActiveGroups {
		s, ok := progressOf(lookup, g, p, now)
		if !ok {
			ready = false
			continue
		}
		if groups++; groups == 1 || s.slowerThan(&v.slowest) {
			v.slowest = s
		}
		if s.pending > 0 {
			behind++
		}
		if !v.claimable && s.pending > 0 {
			status, _ := svc.delivery.ReadinessOf(p, g, now)
			v.claimable = status == delivery.Ready
		}
		if s.Cursor.Jobs() != nil {
			withJobs = append(withJobs, s)
		}
		if s.held.size() > 0 {
			held = append(held, s.held)
		}
	}
	if groups == 0 {
		v.slowest = unread(p)
	}
	v.Total = p.Retained()
	v.Pending = delivery.Pending(lookup, p, v.slowest.Next, p.End)
	v.Processing = min(covered(held), v.Pending)        // a conflated lease may span messages that are not pending
	if behind == 1 && v.slowest.Cursor.Marks() != nil { // if several groups have a lag, the marks of one decide nothing
		v.Pending, v.Processing = v.slowest.pending, v.slowest.Leased(v.slowest.group, p, now)
	}
	if len(withJobs) > 0 && ready {
		var b delivery.Backlog
		b, ready = svc.delivery.BacklogOf(lookup, p)
		v.Pending = b.Open + delivery.Pending(lookup, p, b.Untouched, p.End)
		v.Processing = max(v.Processing, countRunning(p, withJobs, now))
	}
	v.Completed = v.Total - v.Pending
	v.DeadLetter = int64(p.DeadLetters)
	return v, ready
}

// countRunning counts the jobs that some of the groups has leased. If several have more than delivery.RunningJobs
// yields, the result may be as low as the count of the busiest.
func countRunning(p *state.Partition, groups []progress, now int64) (most int64) {
	var held []offsetRange
	for _, s := range groups {
		most = max(most, s.Leased(s.group, p, now))
		if len(groups) == 1 {
			break
		}
		for span := range delivery.RunningJobs(p, s.group, now) {
			held = append(held, offsetRange{max(span.First, p.Start), span.Last})
		}
	}
	return max(most, covered(held))
}
