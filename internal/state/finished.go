package state

import "queend"

// A partition is finished if every active group has completed it, or if there is no such group and it is empty. A
// queue keeps sums of its finished partitions, so that a count visits only the others, which are called busy.
//
// Any change makes a partition busy. It returns to the sums when a count or the packing next meets it, so pushes and
// acks do not pay for that. Nothing here is logged.

// Sums adds up finished partitions.
type Sums struct {
	Partitions       int
	Messages         int64 // retained
	Bytes, ColdBytes int64 // see Partition.RetainedBytes
	Runs             int
	DeadLetters      int64
}

// GroupSums adds up the same partitions for an active group.
type GroupSums struct {
	Positions    int   // partitions for which Group.HasPosition holds
	Delivered    int   // partitions from which it has had a delivery
	LastDelivery int64 // the latest of those, even if its partition is busy again

	// The partitions whose retained messages are all from before the group's start, and those messages.
	Passed         int
	PassedMessages int64
	// PassedExample is one of them, the largest unless that has become busy. It may be 0.
	PassedExample   queend.PartitionID
	exampleMessages int64
}

// WalkBusy begins a walk over the partitions that are now left out of Queue.Finished and Group.Finished. With the
// present values of those it covers every partition exactly once, whatever changes during the walk.
func (q *Queue) WalkBusy() Walk { return Walk{ids: new(q.busy.clone())} }

// Busy counts those partitions.
func (q *Queue) Busy() int { return q.busy.count }

// SumsCover reports whether the finished partitions have no message for a group, which may be nil.
func (q *Queue) SumsCover(g *Group) bool {
	active := g != nil && g.Popped
	return active || !q.HasActiveGroup()
}

// Settle reports whether a partition is finished, and if so moves it into the sums. It may be a current copy, but not
// in the middle of a change.
func (p *Partition) Settle() (finished bool) {
	finished = p.Finished()
	if finished && p.Queue.busy.remove(p.ID) {
		p.knownBusy = false
		p.addToSums(1)
	}
	return finished
}

// unsettle must come before any change of a partition.
func (p *Partition) unsettle() {
	if !p.knownBusy && p.Listed && p.Queue.busy.add(p.ID) {
		p.addToSums(-1)
	}
	p.knownBusy = true
}

// unsettleAll follows a change of the active groups that may give finished partitions a backlog.
func (q *Queue) unsettleAll() {
	if q.Finished.Partitions == 0 {
		return
	}
	q.busy, q.Finished = q.partitions.clone(), Sums{}
	for _, g := range q.Groups {
		g.Finished = GroupSums{LastDelivery: g.Finished.LastDelivery}
	}
}

// Finished reports whether the partition has no work, whether or not it is in the sums yet.
func (p *Partition) Finished() bool {
	active := false
	for g := range p.Queue.ActiveGroups {
		if !g.HasFinished(p) {
			return false
		}
		active = true
	}
	for cur := range p.Cursors.All() { // a group that is not active may have some too
		if cur.Inflight != nil && !cur.finished(p) {
			return false
		}
	}
	return active || p.Empty()
}

// HasFinished reports whether the group has completed the partition.
func (g *Group) HasFinished(p *Partition) bool {
	cur := p.Cursors.Find(g.ID)
	if cur == nil {
		return p.Unwritten() || g.startsAfter(p)
	}
	// Otherwise only the disk can tell how many messages the group has passed.
	countable := cur.LastDelivery > 0 || g.SeedFor(p) <= p.Created || g.startsAfter(p) || p.Empty()
	return cur.finished(p) && countable
}

func (g *Group) startsAfter(p *Partition) bool { return g.SeedFor(p) > max(p.Created, p.LastPush) }

// finished reports whether the cursor is at the end of its partition, without a lease or open jobs.
func (c *Cursor) finished(p *Partition) bool {
	return c.Committed >= p.End-1 && !c.HasOutstanding()
}

// addToSums adds a finished partition to the sums, or with a sign of -1 takes it out.
func (p *Partition) addToSums(sign int) {
	sums := &p.Queue.Finished
	bytes, runs := p.RetainedBytes()
	sums.Partitions += sign
	sums.Runs += sign * runs
	sums.Messages += int64(sign) * p.Retained()
	sums.Bytes += int64(sign) * bytes
	sums.ColdBytes += int64(sign) * p.ColdBytes()
	sums.DeadLetters += int64(sign) * int64(p.DeadLetters)
	for g := range p.Queue.ActiveGroups {
		g.addToSums(p, sign)
	}
}

func (g *Group) addToSums(p *Partition, sign int) {
	sums := &g.Finished
	if g.HasPosition(p) {
		sums.Positions += sign
	}
	if cur := p.Cursors.Find(g.ID); cur != nil && cur.LastDelivery > 0 {
		sums.Delivered += sign
		sums.LastDelivery = max(sums.LastDelivery, cur.LastDelivery)
		return
	}
	if p.Empty() || !g.startsAfter(p) {
		return
	}
	sums.Passed += sign
	sums.PassedMessages += int64(sign) * p.Retained()
	if sign > 0 && p.Retained() >= sums.exampleMessages { // the newest stays longest
		sums.PassedExample, sums.exampleMessages = p.ID, p.Retained()
	} else if sums.PassedExample == p.ID {
		sums.PassedExample, sums.exampleMessages = 0, 0
	}
}
