package broker

// rebuild derives everything from the state. The caller has the broker to
// itself; it happens once, at the end of boot.
func (b *Broker) rebuild() {
	b.delivery = newDelivery()
	for _, g := range b.state.groups {
		b.linkLabels(g)
	}
	for p := range b.state.partitions.all() {
		if p.end > p.flushed {
			b.tailGrew(p)
		}
		for cur := range p.cursors.all() {
			if g := b.state.groups[cur.group]; g != nil && cur.inflight != nil && !cur.inflight.lease.IsZero() {
				b.leaseHeld(p, g, cur)
			}
		}
		b.updateAllGroups(p)
		b.watchRetention(p)
	}
}

func (b *Broker) groupAppeared(g *group) {
	if !b.live {
		return
	}
	b.linkLabels(g)
	b.startSweep(g.queue, g)
}

// groupVanished lets the parked pops of a group look again: they register
// afresh. Its leases end.
func (b *Broker) groupVanished(g *group) {
	if !b.live {
		return
	}
	for _, l := range g.d.labels {
		l.d.stale = true
		b.wakeAll(&l.d.waiters)
	}
	unlinkLabels(g)
	for _, p := range b.maybeLeased(g) {
		if cur := p.cursors.find(g.id); cur != nil && cur.inflight != nil {
			b.leaseDropped(p, g, cur)
		}
	}
	b.wakeAll(&g.d.waiters)
	for _, list := range g.d.pinned {
		b.wakeAll(list)
	}
}

// pushArrived lets n new messages be found, counted and waited for.
func (b *Broker) pushArrived(p *partition, n int) {
	if !b.live {
		return
	}
	b.notePush(p, n)
	b.tailGrew(p)
	b.watchRetention(p)
	b.updateAllGroups(p)
	b.delivery.fetches.arrived(p)
}

func (b *Broker) cursorChanged(p *partition, g *group) {
	if b.live {
		b.updateReadiness(p, g)
	}
}

func (b *Broker) startMoved(p *partition) {
	if b.live {
		b.updateAllGroups(p)
	}
}

// optionsChanged examines every partition again: what waits for a time may be due
// earlier, and with new labels other pops may want what is ready.
func (b *Broker) optionsChanged(q *queue) {
	for _, g := range q.groups {
		b.startSweep(q, g)
	}
	b.startSweep(q, nil)
}

// flagsChanged lets parked pops find out that pop maintenance has begun or ended.
func (b *Broker) flagsChanged() {
	if !b.live {
		return
	}
	for _, w := range b.delivery.waiters {
		w.wake()
	}
}
