package broker

// register finds or makes the queue and the group of a pop on one queue, on
// every route alike (R40, R43). It commits what it makes. A subscription that is not
// understood is refused only here, where it would decide where the group begins.
func (svc *consumeService) register(r *PopRequest) (*group, error) {
	q := svc.state.queue(r.Tenant, r.Queue)
	if q != nil {
		if g := q.groups[r.Group]; g != nil && g.popped {
			return g, nil
		}
	}
	rec := svc.begin()
	if q == nil {
		if _, err := svc.subscribe(r, rec.timestamp); err != nil {
			return nil, err // before the queue is created
		}
		ev := svc.addQueue(rec, r.Tenant, r.Queue)
		rec.add(ev)
		svc.addLabelGroups(rec, ev)
		svc.commit(rec)
		q = svc.state.queue(r.Tenant, r.Queue)
		rec = svc.begin()
	}
	g := q.groups[r.Group]
	if g == nil {
		sub, err := svc.subscribe(r, rec.timestamp)
		if err != nil {
			return nil, err
		}
		rec.add(svc.newGroup(rec, q.id, r.Group, sub, r.Conflation))
	} else if !g.popped {
		rec.add(g.activation())
	}
	svc.commit(rec)
	return q.groups[r.Group], nil
}

// registerLabel finds or makes the label of a discovery pop, and with it the
// group on every queue the label covers (R46). It commits what it makes.
func (svc *consumeService) registerLabel(r *PopRequest) (*label, error) {
	key := labelKey{tenant: r.Tenant, namespace: r.Namespace, task: r.Task, group: r.Group}
	if l := svc.state.labels[key]; l != nil {
		if labelDeliveryOf(l).stale {
			svc.revive(l)
		}
		return l, nil
	}
	rec := svc.begin()
	sub, err := svc.subscribe(r, rec.timestamp)
	if err != nil {
		return nil, err
	}
	ev := &labelSet{labelKey: key, mode: sub.mode, conflation: r.Conflation, seed: sub.seed}
	rec.add(ev)
	svc.registerOnQueues(rec, &label{labelKey: key, mode: ev.mode, conflation: ev.conflation, seed: ev.seed})
	svc.commit(rec)
	return svc.state.labels[key], nil
}

// revive registers a label's group anew on covered queues where its group was
// deleted since.
func (svc *consumeService) revive(l *label) {
	labelDeliveryOf(l).stale = false
	rec := svc.begin()
	svc.registerOnQueues(rec, l)
	svc.commit(rec)
}

// registerOnQueues adds the events that register a label's group on every queue it covers.
func (svc *consumeService) registerOnQueues(rec *record, l *label) {
	for _, q := range svc.state.queues {
		if !l.covers(q) {
			continue
		}
		if g := q.groups[l.group]; g == nil {
			rec.add(svc.newLabelGroup(rec, q.id, l))
		} else if !g.popped {
			rec.add(g.activation())
		}
	}
}
