package consume

import (
	"slices"

	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// This file has the part of pops and acks in keeping a job queue to one group (J12). The engine makes the decisions.

// chooseGroup sets the group of a worker that has named none. Groups come and go while a pop is parked, so every
// attempt calls it.
func (p *popPlan) chooseGroup() error {
	name, err := p.svc.engine.UnnamedGroup(p.svc.state.Queue(p.req.Tenant, p.req.Queue))
	if err != nil {
		return err
	}
	p.req.Group, p.result.Group = name, name
	return nil
}

// noteReader records who has sent the pop. A worker that spells out the name of the default group would not follow a
// takeover, so it counts like any other client.
func (p *popPlan) noteReader() {
	if engine.HasWorkerGroups(p.group.Queue) {
		follows := p.req.unnamed || p.req.Group != state.QueueMode
		p.svc.engine.NoteReader(p.group, p.req.AsWorker && follows, p.wait.startedAt)
	}
}

// takeOver gives the new group of a worker the place of the default group if it should have that, and otherwise returns
// nil.
func (svc *Service) takeOver(r *PopRequest, q *state.Queue, selective bool) (*state.Group, error) {
	if !r.AsWorker || r.Group == state.QueueMode || q == nil {
		return nil, nil
	}
	rec := svc.engine.Begin()
	g, err := svc.engine.TakeOver(rec, q, r.Group, selective)
	if g != nil {
		svc.engine.Commit(rec)
	}
	return g, err
}

// groupOfLease returns the group that an ack with a lease concerns. A worker without a group names none in its acks,
// although its lease may be that of the heir.
func (a *ackPlan) groupOfLease(q *state.Queue, group, lease string) string {
	if q.Heir == nil || group != state.QueueMode || lease == "" {
		return group
	}
	ofHeir := func(at delivery.GroupPartition) bool { return at.Group == q.Heir }
	if q.Groups[group] == nil || slices.ContainsFunc(a.svc.delivery.LeasedBy(parseLease(lease)), ofHeir) {
		return q.Heir.Name
	}
	return group
}
