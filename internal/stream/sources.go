package stream

import (
	"queend"
	"queend/internal/queue/consume"
	"queend/internal/state"
)

// The consumer must know which groups may be those of runners (ST46). The callers in this file hold the lock.

// PlanAck stores the group of a cycle's ack with the query, unless it has that one already.
func (p *rowPlan) PlanAck(rec *state.Record, queue, group string) error {
	ack := queueGroup{queue, group}
	if p.query.HasAcked && p.query.LastAck == ack {
		return nil
	}
	p.query.LastAck, p.query.HasAcked = ack, true
	key, value, err := p.query.asRow(p.tenant)
	if err == nil {
		p.svc.rows.NewWriter(rec).Extend(key, value, state.Never)
	}
	return err
}

func (svc *Service) announceSource(tenant queend.ID, q *storedQuery) {
	svc.consumer.Sources.Set(q.ID, consume.Source{Tenant: tenant, Queue: q.Source, HasNewRunner: !q.HasAcked})
}

// announceSources tells the consumer the source and the group of every stored query.
func (svc *Service) announceSources() {
	for tenant := range svc.tenantsWithRows {
		for row := range svc.state.Rows.WithPrefix(state.Key{Tenant: tenant, Space: querySpace}, "") {
			// A query that cannot be decoded has no runner, because each of its cycles fails with that error.
			if q, err := findQuery(svc.state.Rows.View, tenant, row.Name); err == nil && q != nil {
				svc.announceSource(tenant, q)
				svc.consumer.RecallCycle(tenant, q.LastAck.Queue, q.LastAck.Group)
			}
		}
	}
}

func (svc *Service) tenantsWithRows(yield func(queend.ID) bool) {
	for next := new(state.Key); next != nil; {
		row, found := first(svc.state.Rows.From(state.Key{Tenant: next.Tenant}))
		if !found || !yield(row.Tenant) {
			return
		}
		next = afterTenant(row.Tenant)
	}
}
