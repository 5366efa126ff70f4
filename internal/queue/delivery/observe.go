package delivery

import (
	"maps"
	"slices"

	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// Restore derives the delivery state from the state, once after recovery.
func (d *Dispatcher) Restore() {
	d.Started = d.engine.Now()
	d.restoreFlows()
	d.restoreLeases()
	for _, l := range d.state.Labels {
		OfLabel(l).Stale = true // its groups may have been deleted before the restart
		d.noteScope(l)
	}
	for _, g := range d.state.Groups {
		d.linkLabels(g)
		d.armPause(g)
	}
	for _, q := range slices.SortedFunc(maps.Values(d.state.Queues), state.CompareQueues) {
		if q.HasActiveGroup() {
			d.restoreQueue(q)
		}
	}
}

func (d *Dispatcher) restoreQueue(q *state.Queue) {
	groups := slices.Collect(q.ActiveGroups)
	for p := range d.state.Partitions.Views(q.WalkBusy().Rest()) {
		for _, g := range groups {
			if cur := p.Cursors.Find(g.ID); cur != nil {
				restoreMove(Of(g), p.ID, cur, d.Started)
			}
			d.examineView(p, g, d.Started)
		}
		d.state.PackSurplus()
	}
}

// PartitionPacking drops what is kept for a partition's next delivery.
func (d *Dispatcher) PartitionPacking(p *state.Partition) {
	for g := range p.Queue.AllGroups {
		Of(g).Alarms.forgetMuted(p.ID)
	}
}

// QueueChanging unlinks the groups of a queue from their labels, because its namespace
// or task may change.
func (d *Dispatcher) QueueChanging(q *state.Queue) {
	for _, g := range q.Groups {
		unlinkLabels(g)
	}
}

// QueueChanged examines every partition again. A delay may now end earlier, and with
// other labels other pops may want what is ready.
func (d *Dispatcher) QueueChanged(q *state.Queue) {
	for _, g := range q.Groups {
		d.linkLabels(g)
		d.followOptions(g)
	}
	for _, g := range q.Groups {
		d.sweepGroup(g)
	}
}

// GroupChanged examines every partition for a group that is new, has a new start or was resumed.
func (d *Dispatcher) GroupChanged(g *state.Group, isNew bool) {
	if isNew {
		d.linkLabels(g)
		reschedule(g)
	}
	d.armPause(g)
	d.sweepGroup(g)
}

func (d *Dispatcher) sweepGroup(g *state.Group) {
	if !g.Popped {
		return
	}
	d.engine.Sweeps.Start(g, g.Queue.WalkBusy(), func(p *state.Partition) {
		settled := p.IsCopy() && p.Settle() // an object may be in the middle of a change
		if !settled {
			d.examineView(p, g, d.engine.Now())
		}
	})
}

// Appended offers new messages to every group, and wakes the fetches that wait for them.
func (d *Dispatcher) Appended(p *state.Partition) {
	d.UpdateAllGroups(p)
	d.Fetches.arrived(p)
}

// CursorChanged updates the index of leases, and the progress and the readiness of the partition.
func (d *Dispatcher) CursorChanged(p *state.Partition, g *state.Group, old, cur *state.Cursor) {
	if old.Jobs() != nil {
		d.forgetJobs(p, g)
		d.callCrowded(g)
	}
	if !old.HasLease() || !cur.HasLease() || old.Inflight.Lease != cur.Inflight.Lease {
		d.leaseDropped(p, g, old)
		d.leaseHeld(p, g, cur)
	} else {
		d.watchLease(cur.Inflight) // it may end earlier now
	}
	if old == nil || cur == nil || cur.Committed != old.Committed { // a seek or a skip may have passed the damage
		delete(Of(g).Damaged, p.ID)
		if cur != nil {
			d.noteProgress(p, g, old, cur)
		}
	}
	noteMove(Of(g), p.ID, old, cur, p.LastUse)
	if cur == nil {
		delete(Of(g).Hints, p.ID) // it may hold the offset of the cursor instead of the implied one
	}
	followTrials(p, g, old, cur)
	d.callSuspects(g)
	d.UpdateReadiness(p, g)
}

// noteProgress counts the messages that a cursor has passed. Counting acks would not do, because
// one ack can complete a whole batch.
func (d *Dispatcher) noteProgress(p *state.Partition, g *state.Group, old, cur *state.Cursor) {
	var from queend.Offset
	known := true
	if old != nil {
		from = old.Untouched() - 1 // the jobs that are done were counted before
	} else {
		from, known = store.ImpliedOffset(g, p, nil)
	}
	if n := p.CountFor(g.Name, from+1, cur.Committed+1); known && n > 0 {
		Of(g).Progress.Add(p.LastUse, n)
	}
}

// GroupRemoving ends the leases of a group and wakes its parked pops, which register it again.
func (d *Dispatcher) GroupRemoving(g *state.Group) {
	for _, l := range Of(g).labels {
		OfLabel(l).Stale = true
		d.wakeAll(&OfLabel(l).Waiters)
	}
	unlinkLabels(g)
	d.unschedule(g)
	d.engine.Sweeps.Stop(g)
	delete(d.wide, g)
	for _, p := range d.maybeLeased(g) {
		d.leaseDropped(p, g, p.Cursors.Find(g.ID))
	}
	for p := range Of(g).jobs.all {
		d.forgetJobs(p, g)
	}
	d.wakeAll(&Of(g).Waiters)
	for _, list := range Of(g).Pinned {
		d.wakeAll(list)
	}
}

// FlagsChanged wakes all waiting requests, because pop maintenance may have begun or ended.
func (d *Dispatcher) FlagsChanged() {
	for _, w := range d.waiters {
		w.wake()
	}
}
