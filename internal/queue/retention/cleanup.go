package retention

import (
	"maps"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// shortIdleTime is the default of partitionIdleSeconds in queues for jobs and in those of the SQS API.
const shortIdleTime = 15 * state.Minute

// leaseGrace is how long an expired lease keeps its partition, so that the LossCounter can count its messages.
const leaseGrace = 10 * state.Second

// idleTime returns how long a partition stays after its last use. The short default is derived and not
// stored, so it reaches the queues of earlier versions and needs no data format.
func (svc *Service) idleTime(p *state.Partition) int64 {
	q := p.Queue
	switch {
	case q.Options.PartitionIdleSeconds > 0:
		return q.Options.PartitionIdleSeconds * state.Second
	case q.Options.Parallel, engine.IsSQSFIFO(q): // a standard SQS queue is parallel
		return shortIdleTime
	}
	return svc.longIdleTime()
}

func (svc *Service) longIdleTime() int64 { return max(svc.engine.Config.CleanupDays, 1) * state.Day }

func lastActivity(p *state.Partition) int64 { return max(p.Created, p.LastPush, p.LastUse) }

// idleUntil returns the earliest time at which a partition may be removed if it stays unused, or Never (R94).
func (svc *Service) idleUntil(p *state.Partition) int64 {
	q := p.Queue
	managedElsewhere := p == q.DeadLetterPartition || q.Name == state.TimersQueue || q.Name == state.SpoolQueue
	if svc.engine.Config.CleanupOff || managedElsewhere {
		return state.Never
	}
	// A cluster's window is endless until its first leader has set it, and a timer must not wait for that.
	floor := min(svc.engine.TxnWindow(), svc.engine.Config.TxnWindowSeconds*state.Second)
	return max(lastActivity(p)+svc.idleTime(p), p.LastPush+state.AckWindow(&q.Options, floor)) + 1
}

// mayRemove reports whether a partition may be removed at now (R94). It ignores the runs, which differ between the
// members of a cluster.
func (svc *Service) mayRemove(p *state.Partition, now int64) bool {
	if !p.Empty() || p.DeadLetters > 0 || now < svc.idleUntil(p) {
		return false
	}
	hasIDs := p.LastPush > 0 && now <= p.LastPush+state.AckWindow(&p.Queue.Options, svc.engine.TxnWindow())
	// After a step back of the system clock, only the partition keeps createdAt from falling (SQ28).
	aheadOfClock := svc.state.Clock.CreatedAt(p.UUID, p.LastPush) >= svc.state.Clock.Wall(now)
	_, leaseEnd := p.LeasedIDs(now - leaseGrace)
	if hasIDs || aheadOfClock || leaseEnd != state.Never {
		return false
	}
	for g := range p.Queue.AllGroups {
		if svc.groupNeeds(g, p, now) {
			return false
		}
	}
	return !svc.state.HasStreamState(p) && !svc.state.NeedsOutcomePartition(p)
}

// groupNeeds reports whether a group would lose something if an empty partition were replaced by a new one, on which it
// begins at Group.Start.
func (svc *Service) groupNeeds(g *state.Group, p *state.Partition, now int64) bool {
	cur := p.Cursors.Find(g.ID)
	if cur == nil {
		return max(g.SeedFor(p), now) != max(g.Start, now)
	}
	pastTheEnd := cur.Committed >= p.End
	if pastTheEnd || g.Start > now || p.Metadata(g.ID) != "" {
		return true
	}
	// A reader by offset would lose its position, so it never gets a short time unasked.
	byDefault := p.Queue.Options.PartitionIdleSeconds == 0
	return byDefault && mayReadByOffset(g, p, cur) && now <= lastActivity(p)+svc.longIdleTime()
}

// mayReadByOffset reports whether a position or seek may have set a cursor last. Filters and the move tasks of queue
// mode pass messages without a delivery too, and jobs have no positions.
func mayReadByOffset(g *state.Group, p *state.Partition, cur *state.Cursor) bool {
	if g.Name == state.QueueMode || g.Filter != nil || p.HoldsJobs() {
		return false
	}
	acked := cur.Settled != queend.ID{} // a position clears it
	poppedLast := cur.LastDelivery > 0 && cur.LastDelivery >= p.LastUse
	return !acked && !poppedLast
}

// cleanupDue returns when to try to remove an empty partition. Many things can keep one, and none reports its end, so
// the attempts go on at growing intervals.
func (svc *Service) cleanupDue(p *state.Partition) int64 {
	due, now := svc.idleUntil(p), svc.engine.Now()
	if due > now || svc.removes(p, now) {
		return due
	}
	return now + min(max((now-due)/4, state.Minute), state.Day)
}

func (svc *Service) removes(p *state.Partition, now int64) bool {
	return svc.engine.Plans() && svc.mayRemove(p, now)
}

// removeOrWatch removes those of some partitions that are no longer needed (R94), and sets the timers of the others.
func (svc *Service) removeOrWatch(parts []*state.Partition) {
	rec := svc.engine.Begin()
	noted, ends := map[*state.Group]bool{}, map[*state.Queue]queend.Offset{}
	for _, p := range parts {
		p.RetentionDue, p.RetentionAt = false, 0
		if svc.removes(p, rec.Timestamp) {
			svc.noteConsumers(rec, p, noted)
			rec.Add(&state.PartitionGone{ID: p.ID})
			ends[p.Queue] = max(ends[p.Queue], p.End)
		} else {
			svc.Watch(p)
		}
	}
	for _, q := range slices.SortedFunc(maps.Keys(ends), state.CompareQueues) {
		if !q.IsInternal() {
			svc.state.RaiseFirstOffset(rec, q, ends[q])
		}
	}
	svc.engine.Commit(rec)
}

// noteConsumers records which groups have had a delivery from a partition that rec removes, so that they are not taken
// for unused (S7). noted has the groups that rec has already dealt with.
func (svc *Service) noteConsumers(rec *state.Record, p *state.Partition, noted map[*state.Group]bool) {
	for cur := range p.Cursors.All() {
		g := svc.state.Groups[cur.Group]
		if g == nil || cur.LastDelivery == 0 || noted[g] {
			continue
		}
		noted[g] = true
		if !svc.state.ConsumedEarlier(g) {
			svc.state.SetHiddenRow(rec, g.ConsumedRow(), "true")
		}
	}
}
