package broker

// restoreDelivery derives the delivery state from the state, once after recovery.
func (b *Broker) restoreDelivery() {
	for _, l := range b.state.labels {
		labelDeliveryOf(l).stale = true // its groups may have been deleted before the restart
	}
	for _, g := range b.state.groups {
		b.linkLabels(g)
	}
	for p := range b.state.partitions.all() {
		for cur := range p.cursors.all() {
			if g := b.state.groups[cur.group]; g != nil {
				b.leaseHeld(p, g, cur)
			}
		}
		b.updateAllGroups(p)
	}
}

// queueChanging unlinks the groups of a queue from their labels, because its namespace
// or task may change.
func (b *Broker) queueChanging(q *queue) {
	for _, g := range q.groups {
		unlinkLabels(g)
	}
}

// queueChanged examines every partition again. A delay may now end earlier, and with
// other labels other pops may want what is ready.
func (b *Broker) queueChanged(q *queue) {
	for _, g := range q.groups {
		b.linkLabels(g)
	}
	for _, g := range q.groups {
		b.sweepGroup(g)
	}
}

// groupChanged examines every partition for a group that is new or has a new start.
func (b *Broker) groupChanged(g *group, isNew bool) {
	if isNew {
		b.linkLabels(g)
	}
	b.sweepGroup(g)
}

func (b *Broker) sweepGroup(g *group) {
	b.startSweep(g, g.queue, func(p *partition) { b.updateReadiness(p, g) })
}

// appended offers new messages to every group, and wakes the fetches that wait for them.
func (b *Broker) appended(p *partition) {
	b.updateAllGroups(p)
	b.delivery.fetches.arrived(p)
}

// cursorChanged updates the index of leases and the readiness of the partition.
func (b *Broker) cursorChanged(p *partition, g *group, old, cur *cursor) {
	b.leaseDropped(p, g, old)
	b.leaseHeld(p, g, cur)
	b.updateReadiness(p, g)
}

// groupRemoving lets the parked pops of a group look again: they register
// afresh. Its leases end.
func (b *Broker) groupRemoving(g *group) {
	for _, l := range deliveryOf(g).labels {
		labelDeliveryOf(l).stale = true
		b.wakeAll(&labelDeliveryOf(l).waiters)
	}
	unlinkLabels(g)
	b.stopSweep(g)
	for _, p := range b.maybeLeased(g) {
		b.leaseDropped(p, g, p.cursors.find(g.id))
	}
	b.wakeAll(&deliveryOf(g).waiters)
	for _, list := range deliveryOf(g).pinned {
		b.wakeAll(list)
	}
}

// flagsChanged lets parked pops find out that pop maintenance has begun or ended.
func (b *Broker) flagsChanged() {
	for _, w := range b.delivery.waiters {
		w.wake()
	}
}
