package stream

import (
	"queend"
	"queend/internal/core/state"
	"queend/internal/service/consume"
	"queend/internal/service/kv"
)

// The consumer must know which groups may be those of runners (ST46). The callers in this file hold the lock.

// storeGroup stores the group of a cycle's ack with the query, unless that would change nothing.
func (p *rowPlan) storeGroup(w *kv.Writer) error {
	group := state.OrQueueMode(p.Group)
	isStored := p.query.Group == group && !p.query.HasNewRunner
	if p.Ack == nil || isStored {
		return nil
	}
	p.query.Group, p.query.HasNewRunner = group, false
	key, value, err := p.query.asRow(p.tenant)
	if err == nil {
		w.Extend(key, value, state.Never)
	}
	return err
}

func (svc *Service) announceSource(tenant queend.ID, q *storedQuery) {
	svc.consumer.Sources.Set(q.ID, consume.Source{Tenant: tenant, Queue: q.Source, HasNewRunner: q.HasNewRunner})
}

// announceSources tells the consumer the source and the group of every stored query.
func (svc *Service) announceSources() {
	for tenant := range svc.tenantsWithRows {
		for row := range svc.State.Rows.WithPrefix(state.Key{Tenant: tenant, Space: querySpace}, "") {
			// A query that cannot be decoded has no runner, because each of its cycles fails with that error.
			if q, err := findQuery(svc.State.Rows.View, tenant, row.Name); err == nil && q != nil {
				svc.announceSource(tenant, q)
				svc.consumer.RecallCycle(tenant, q.Source, q.Group)
			}
		}
	}
}

func (svc *Service) tenantsWithRows(yield func(queend.ID) bool) {
	for next := new(state.Key); next != nil; {
		row, found := first(svc.State.Rows.From(state.Key{Tenant: next.Tenant}))
		if !found || !yield(row.Tenant) {
			return
		}
		next = afterTenant(row.Tenant)
	}
}
