package consume

import (
	"cmp"
	"fmt"

	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/queue/where"
	"queend/internal/state"
)

// register finds or creates the queue and group of a pop (R40, R43). An invalid subscription is
// rejected only if it would decide where a new group starts.
func (svc *Service) register(r *PopRequest, filter *where.Filter) (*state.Group, error) {
	if r.Jobs {
		if err := svc.createQueue(r, filter); err != nil {
			return nil, err
		}
	}
	q := svc.state.Queue(r.Tenant, r.Queue)
	if r.Receive != nil {
		if err := svc.checkReceive(q, r.Queue); err != nil {
			return nil, err
		}
	}
	var g *state.Group
	if q != nil {
		g = q.Groups[r.Group]
	}
	if err := cmp.Or(checkFilter(r, filter, q, g), checkConflation(r, q)); err != nil {
		return nil, err
	}
	if g != nil && g.Popped {
		svc.makeFilterExact(g, filter)
		return g, nil
	}
	if heir, err := svc.takeOver(r, q, filter != nil || r.Conflation); heir != nil || err != nil {
		return heir, err
	}
	if err := svc.checkMemory(r, q); err != nil {
		return nil, err
	}
	if q == nil {
		if err := svc.createQueue(r, filter); err != nil {
			return nil, err
		}
		q = svc.state.Queue(r.Tenant, r.Queue)
	}
	rec := svc.engine.Begin()
	var registration *state.GroupSet
	if g := q.Groups[r.Group]; g == nil {
		sub, err := svc.subscribe(r, rec.Timestamp)
		if err != nil {
			return nil, err
		}
		registration = svc.engine.NewGroup(rec, q.ID, r.Group, sub, r.Conflation)
	} else {
		registration = g.Activation()
	}
	if err := svc.engine.Memory.AddGroupSet(rec, registration); err != nil {
		return nil, err
	}
	if filter != nil {
		rec.Add(&state.GroupFiltered{ID: registration.ID, Filter: filter})
	}
	svc.engine.Commit(rec)
	return q.Groups[r.Group], nil
}

// createQueue creates the queue of a pop if it is missing, unless the pop would then be invalid.
func (svc *Service) createQueue(r *PopRequest, filter *where.Filter) error {
	return svc.engine.EnsureQueue(r.Tenant, r.Queue, r.Jobs, func(q *state.Queue) error {
		_, err := svc.subscribe(r, svc.engine.Now())
		return cmp.Or(checkFilter(r, filter, q, q.Groups[r.Group]), checkConflation(r, q), err)
	})
}

func checkConflation(r *PopRequest, q *state.Queue) error {
	if partition := cmp.Or(r.Partition, state.DefaultPartition); r.Conflation && namesJobs(q, partition) {
		return engine.Refuse(engine.CodeBadRequest, "conflation "+needsOrder(q, partition))
	}
	return nil
}

// checkMemory refuses a pop whose new queue or group the memory gate does not allow (A20).
func (svc *Service) checkMemory(r *PopRequest, q *state.Queue) error {
	switch {
	case q == nil:
		return svc.engine.Memory.CheckGrowth(r.Queue, 1)
	case q.Groups[r.Group] == nil:
		return svc.engine.Memory.CheckNewGroup(q)
	}
	return nil
}

// checkDeadGrowth refuses a pop if the failures in one of its queues are filling the memory (A20).
func (p *popPlan) checkDeadGrowth() error {
	for _, g := range p.groups() {
		err := p.svc.engine.Memory.CheckDeadGrowth(g.Queue)
		if err != nil {
			return err
		}
	}
	return nil
}

// checkLabelMemory is checkMemory for a new label. It is allowed if a pop of one of its queues would be.
func (svc *Service) checkLabelMemory(r *PopRequest, key state.LabelKey) error {
	refused := svc.engine.Memory.CheckGrowth(cmp.Or(r.Namespace, "*")+"."+cmp.Or(r.Task, "*"), 1)
	if refused == nil {
		return nil
	}
	label := &state.Label{LabelKey: key}
	for _, q := range svc.state.Queues {
		if engine.LabelCovers(label, q) && svc.checkMemory(r, q) == nil {
			return nil
		}
	}
	return refused
}

// namesJobs reports whether a partition of a queue holds jobs. Neither needs to exist.
func namesJobs(q *state.Queue, partition string) bool {
	_, inPool := state.JobPool(partition)
	return q != nil && q.Options.Parallel && inPool
}

// needsOrder ends the refusal of a feature that has no meaning for jobs (P9).
func needsOrder(q *state.Queue, partition string) string {
	return fmt.Sprintf(`needs an ordered partition, but %q of queue %q has delivery "parallel"`, partition, q.Name)
}

// makeFilterExact replaces a filter whose numbers were stored rounded by the one that a pop has sent (G2), which must
// agree with it.
func (svc *Service) makeFilterExact(g *state.Group, sent *where.Filter) {
	if sent == nil || sent.Canonical() == g.Filter.Canonical() {
		return
	}
	rec := svc.engine.Begin()
	rec.Add(&state.GroupFiltered{ID: g.ID, Filter: sent})
	svc.engine.Commit(rec)
}

// parseFilter returns the filter that a pop has sent, or nil.
func (svc *Service) parseFilter(r *PopRequest) (*where.Filter, error) {
	filter, err := svc.engine.ParseFilter(r.Where)
	switch {
	case filter == nil:
		return nil, err
	case r.Discovery:
		return nil, engine.Refuse(engine.CodeBadRequest, "where needs the pop of one queue")
	case r.Group == state.QueueMode:
		return nil, engine.Refuse(engine.CodeBadRequest, "where requires a consumerGroup")
	}
	return filter, nil
}

var unregistered state.Group

// checkFilter refuses a pop that does not agree with the filter of its group, or with its having none (G2, G3, G11).
func checkFilter(r *PopRequest, sent *where.Filter, q *state.Queue, g *state.Group) error {
	if g == nil {
		g = &unregistered
	}
	switch {
	case sent == nil && g.Filter == nil:
	case q == nil:
		return engine.Refuse(engine.CodeNoQueueToFilter, fmt.Sprintf("there is no queue %q, and a pop with where does not create it", r.Queue))
	case r.Conflation || g.Conflation && !g.Popped:
		return engine.Refuse(engine.CodeBadRequest, "conflation cannot be combined with a filter (where)")
	case sent == nil:
	case g.Filter == nil && g.Popped:
		return engine.Refuse(engine.CodeWhereMismatch, fmt.Sprintf("group %q already reads queue %q without a filter; use another group", g.Name, q.Name))
	case g.Filter != nil && !sent.AgreesWith(g.Filter):
		return engine.Refuse(engine.CodeWhereMismatch, fmt.Sprintf(
			"group %q has another filter on queue %q, which must be replaced first: %s", g.Name, q.Name, g.Filter))
	}
	return nil
}

// registerLabel finds or creates the label of a discovery pop, and its group on every queue that
// the label covers (R46).
func (svc *Service) registerLabel(r *PopRequest) (*state.Label, error) {
	key := engine.ScopedLabel(state.LabelKey{Tenant: r.Tenant, Namespace: r.Namespace, Task: r.Task, Group: r.Group}, r.Scope)
	if label := svc.state.Labels[key]; label != nil {
		if delivery.OfLabel(label).Stale {
			return label, svc.reregisterLabel(label)
		}
		return label, nil
	}
	rec := svc.engine.Begin()
	sub, err := svc.subscribe(r, rec.Timestamp)
	if err != nil {
		return nil, err
	}
	if err := svc.checkLabelMemory(r, key); err != nil {
		return nil, err
	}
	ev := &state.LabelSet{LabelKey: key, Mode: sub.Mode, Conflation: r.Conflation, Seed: sub.Seed}
	rec.Add(ev)
	planned := &state.Label{LabelKey: key, Mode: ev.Mode, Conflation: ev.Conflation, Seed: ev.Seed}
	err = svc.registerOnQueues(rec, planned)
	if err != nil {
		return nil, err
	}
	svc.engine.Commit(rec)
	return svc.state.Labels[key], nil
}

// reregisterLabel restores a label's group on the queues where it was deleted.
func (svc *Service) reregisterLabel(label *state.Label) error {
	rec := svc.engine.Begin()
	if err := svc.registerOnQueues(rec, label); err != nil {
		return err
	}
	delivery.OfLabel(label).Stale = false
	svc.engine.Commit(rec)
	return nil
}

// registerOnQueues adds the events that register a label's group on every queue it covers.
func (svc *Service) registerOnQueues(rec *state.Record, label *state.Label) (err error) {
	for _, q := range svc.state.Queues {
		if err != nil || !engine.LabelCovers(label, q) {
			continue
		}
		if g := q.Groups[label.Group]; g == nil {
			err = svc.engine.Memory.AddGroupSet(rec, svc.engine.NewLabelGroup(rec, q.ID, label))
		} else if !g.Popped {
			err = svc.engine.Memory.AddGroupSet(rec, g.Activation())
		}
	}
	return err
}
