package stream

import (
	"queend"
	"queend/internal/core/state"
	"queend/internal/service/consume"
)

// announceSources tells the consumer the source of every stored query (ST46). The caller holds the lock.
func (svc *Service) announceSources() {
	for tenant := range svc.tenantsWithRows {
		for row := range svc.State.Rows.WithPrefix(state.Key{Tenant: tenant, Space: querySpace}, "") {
			// A query that cannot be decoded has no runner, because each of its cycles fails with that error.
			if q, err := findQuery(svc.State.Rows.View, tenant, row.Name); err == nil && q != nil {
				svc.consumer.Sources.Set(q.ID, consume.Source{Tenant: tenant, Queue: q.Source})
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
