package stream

import (
	"queend"
	"queend/internal/core/state"
	"queend/internal/service/consume"
)

// The consumer needs the group of each query (ST46), but only cycles name it. The callers in this file hold the lock.

// guessGroup assumes, until a query's next ack, that it has its default group if that exists, and else any.
func (svc *Service) guessGroup(tenant queend.ID, q *Query) {
	svc.consumer.Unknown.Remove(q.ID)
	source := svc.State.Queue(tenant, q.Source)
	if source == nil || source.Groups[consume.RunnerPrefix+q.Name] == nil {
		svc.consumer.Unknown.Add(q.ID, tenant, q.Source)
	}
}

// guessAllGroups calls guessGroup for every stored query.
func (svc *Service) guessAllGroups() {
	for tenant := range svc.tenantsWithRows {
		for row := range svc.State.Rows.WithPrefix(state.Key{Tenant: tenant, Space: querySpace}, "") {
			// A query that cannot be decoded has no runner, because each of its cycles fails with that error.
			if q, err := findQuery(svc.State.Rows.View, tenant, row.Name); err == nil && q != nil {
				svc.guessGroup(tenant, q)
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
