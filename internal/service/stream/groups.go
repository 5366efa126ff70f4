package stream

import (
	"queend"
	"queend/internal/core/state"
	"queend/internal/service/consume"
	"queend/internal/service/kv"
)

// The consumer needs the group of each query (ST46), but only cycles name it. The callers in this file hold the lock.

// storeGroup stores the group of a cycle's ack with the query, unless it has that one already.
func (p *rowPlan) storeGroup(w *kv.Writer) error {
	group := state.OrQueueMode(p.Group)
	if p.Ack == nil || p.query.Group == group {
		return nil
	}
	p.query.Group = group
	key, value, err := p.query.asRow(p.tenant)
	if err == nil {
		w.Extend(key, value, state.Never)
	}
	return err
}

// announceGroup tells the consumer as which group a query reads its source.
func (svc *Service) announceGroup(tenant queend.ID, q *storedQuery) {
	svc.consumer.Runners.Set(q.ID, consume.Reader{Tenant: tenant, Queue: q.Source, Group: q.Group})
}

// announceAllGroups calls announceGroup for every stored query.
func (svc *Service) announceAllGroups() {
	for tenant := range svc.tenantsWithRows {
		for row := range svc.State.Rows.WithPrefix(state.Key{Tenant: tenant, Space: querySpace}, "") {
			// A query that cannot be decoded has no runner, because each of its cycles fails with that error.
			if q, err := findQuery(svc.State.Rows.View, tenant, row.Name); err == nil && q != nil {
				svc.announceGroup(tenant, q)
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
