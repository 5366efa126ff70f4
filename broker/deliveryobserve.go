package broker

// restoreDelivery derives the delivery state from the state, once after recovery.
func (d *dispatcher) restoreDelivery() {
	for _, l := range d.state.labels {
		labelDeliveryOf(l).stale = true // its groups may have been deleted before the restart
	}
	for _, g := range d.state.groups {
		d.linkLabels(g)
	}
	for p := range d.state.partitions.all() {
		for cur := range p.cursors.all() {
			if g := d.state.groups[cur.group]; g != nil {
				d.leaseHeld(p, g, cur)
			}
		}
		d.updateAllGroups(p)
	}
}

// queueChanging unlinks the groups of a queue from their labels, because its namespace
// or task may change.
func (d *dispatcher) queueChanging(q *queue) {
	for _, g := range q.groups {
		unlinkLabels(g)
	}
}

// queueChanged examines every partition again. A delay may now end earlier, and with
// other labels other pops may want what is ready.
func (d *dispatcher) queueChanged(q *queue) {
	for _, g := range q.groups {
		d.linkLabels(g)
	}
	for _, g := range q.groups {
		d.sweepGroup(g)
	}
}

// groupChanged examines every partition for a group that is new or has a new start.
func (d *dispatcher) groupChanged(g *group, isNew bool) {
	if isNew {
		d.linkLabels(g)
	}
	d.sweepGroup(g)
}

func (d *dispatcher) sweepGroup(g *group) {
	d.startSweep(g, g.queue, func(p *partition) { d.updateReadiness(p, g) })
}

// appended offers new messages to every group, and wakes the fetches that wait for them.
func (d *dispatcher) appended(p *partition) {
	d.updateAllGroups(p)
	d.fetches.arrived(p)
}

// cursorChanged updates the index of leases and the readiness of the partition.
func (d *dispatcher) cursorChanged(p *partition, g *group, old, cur *cursor) {
	d.leaseDropped(p, g, old)
	d.leaseHeld(p, g, cur)
	d.updateReadiness(p, g)
}

// groupRemoving lets the parked pops of a group look again: they register
// afresh. Its leases end.
func (d *dispatcher) groupRemoving(g *group) {
	for _, l := range deliveryOf(g).labels {
		labelDeliveryOf(l).stale = true
		d.wakeAll(&labelDeliveryOf(l).waiters)
	}
	unlinkLabels(g)
	d.stopSweep(g)
	for _, p := range d.maybeLeased(g) {
		d.leaseDropped(p, g, p.cursors.find(g.id))
	}
	d.wakeAll(&deliveryOf(g).waiters)
	for _, list := range deliveryOf(g).pinned {
		d.wakeAll(list)
	}
}

// flagsChanged lets parked pops find out that pop maintenance has begun or ended.
func (d *dispatcher) flagsChanged() {
	for _, w := range d.waiters {
		w.wake()
	}
}
