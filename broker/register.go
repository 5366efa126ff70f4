package broker

// register finds or makes the queue and the group of a pop on one queue, on
// every route alike (R40, R43). It commits what it makes. A subscription that is not
// understood is refused only here, where it would decide where the group begins.
func (b *Broker) register(r *PopRequest) (*group, error) {
	q := b.state.queue(r.Tenant, r.Queue)
	if q != nil {
		if g := q.groups[r.Group]; g != nil && g.popped {
			return g, nil
		}
	}
	rec := b.begin()
	if q == nil {
		if _, err := b.subscribe(r, rec.timestamp); err != nil {
			return nil, err // before the queue is created
		}
		ev := b.addQueue(rec, r.Tenant, r.Queue)
		rec.add(ev)
		b.addLabelGroups(rec, ev)
		b.commit(rec)
		q = b.state.queue(r.Tenant, r.Queue)
		rec = b.begin()
	}
	g := q.groups[r.Group]
	if g == nil {
		sub, err := b.subscribe(r, rec.timestamp)
		if err != nil {
			return nil, err
		}
		rec.add(b.newGroup(rec, q.id, r.Group, sub, r.Conflation))
	} else if !g.popped {
		rec.add(g.activation())
	}
	b.commit(rec)
	return q.groups[r.Group], nil
}

// registerLabel finds or makes the label of a discovery pop, and with it the
// group on every queue the label covers (R46). It commits what it makes.
func (b *Broker) registerLabel(r *PopRequest) (*label, error) {
	key := labelKey{tenant: r.Tenant, namespace: r.Namespace, task: r.Task, group: r.Group}
	if l := b.state.labels[key]; l != nil {
		if labelDeliveryOf(l).stale {
			b.revive(l)
		}
		return l, nil
	}
	rec := b.begin()
	sub, err := b.subscribe(r, rec.timestamp)
	if err != nil {
		return nil, err
	}
	ev := &labelSet{labelKey: key, mode: sub.mode, conflation: r.Conflation, seed: sub.seed}
	rec.add(ev)
	b.registerOnQueues(rec, &label{labelKey: key, mode: ev.mode, conflation: ev.conflation, seed: ev.seed})
	b.commit(rec)
	return b.state.labels[key], nil
}

// revive registers a label's group anew on covered queues where its group was
// deleted since.
func (b *Broker) revive(l *label) {
	labelDeliveryOf(l).stale = false
	rec := b.begin()
	b.registerOnQueues(rec, l)
	b.commit(rec)
}

// registerOnQueues adds the events that register a label's group on every queue it covers.
func (b *Broker) registerOnQueues(rec *record, l *label) {
	for _, q := range b.state.queues {
		if !l.covers(q) {
			continue
		}
		if g := q.groups[l.group]; g == nil {
			rec.add(b.newLabelGroup(rec, q.id, l))
		} else if !g.popped {
			rec.add(g.activation())
		}
	}
}
