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
		for r := range p.rows.all() {
			if g := b.state.groups[r.group]; g != nil && r.lane != nil && !r.lane.lease.IsZero() {
				b.leaseHeld(p, g, r)
			}
		}
		b.considerAll(p)
		b.watchRetention(p)
	}
}

func (b *Broker) groupAppeared(g *group) {
	if !b.live {
		return
	}
	b.linkLabels(g)
	b.startSweep(g.q, g)
}

// groupVanished lets the parked pops of a group look again: they register
// afresh. Its leases end.
func (b *Broker) groupVanished(g *group) {
	if !b.live {
		return
	}
	for _, l := range g.d.labels {
		l.d.stale = true
		b.rouseAll(&l.d.waiters)
	}
	unlinkLabels(g)
	for _, p := range b.maybeLeased(g) {
		if r := p.rows.find(g.id); r != nil && r.lane != nil {
			b.leaseDropped(p, g, r)
		}
	}
	b.rouseAll(&g.d.waiters)
	for _, list := range g.d.pinned {
		b.rouseAll(list)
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
	b.considerAll(p)
	b.delivery.fetches.arrived(p)
}

func (b *Broker) rowChanged(p *partition, g *group) {
	if b.live {
		b.consider(p, g)
	}
}

func (b *Broker) startMoved(p *partition) {
	if b.live {
		b.considerAll(p)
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
		w.rouse()
	}
}
