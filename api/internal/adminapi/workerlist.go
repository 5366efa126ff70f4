package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/inspect"
	"queend/internal/queue/delivery"
)

func identityOf(c delivery.Caller) wire.Holder {
	return wire.Holder{Worker: orNull(c.Worker), Address: orNull(addressOf(c)), Subject: orNull(c.Subject)}
}

func addressOf(c delivery.Caller) string {
	if !c.Address.IsValid() {
		return ""
	}
	return c.Address.String()
}

// orNull returns nil for the zero value.
func orNull[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return &value
}

// readLimit reads the size of a page that is continued with after.
func readLimit(q *httpx.Query) int {
	limit := q.Int("limit", 100)
	if limit < 1 {
		q.Reject("limit", "less than 1")
	}
	return int(min(limit, 1000))
}

func readWorkQuery(r *httpx.Request) (inspect.WorkQuery, error) {
	q := &r.Query
	query := inspect.WorkQuery{
		Tenant: r.Tenant, Queue: q.Optional("queue"), Group: orNull(q.Text("consumerGroup", "")), After: q.Text("after", ""), Limit: readLimit(q),
	}
	return query, q.Err()
}

var _ = Routes.Add("GET /api/v1/leases", httpx.ReadOnly, httpx.Filtered, httpx.Answer("leases", listLeases),
	httpx.Strict, httpx.Params("queue consumerGroup after limit:integer"))

func listLeases(ctx context.Context, r *httpx.Request) (*wire.LeasesPage, error) {
	query, err := readWorkQuery(r)
	if err != nil {
		return nil, err
	}
	leases, next, err := r.Broker.Inspect.Leases(ctx, query)
	if err != nil {
		return nil, err
	}
	page := wire.LeasesPage{Leases: make([]wire.LiveLease, len(leases)), NextAfter: orNull(next)}
	for i, l := range leases {
		page.Leases[i] = wire.LiveLease{
			ID: l.ID.String(), Queue: l.Queue, Group: l.Group, Partition: l.Partition, Holder: identityOf(l.Holder),
			Since: httpx.InstantOf(r.Clock(), l.Since), Until: httpx.InstantOf(r.Clock(), l.Until),
			Offset: int64(l.First), Messages: l.Messages, Attempt: l.Attempt,
		}
	}
	return &page, nil
}

var _ = Routes.Add("GET /api/v1/workers", httpx.ReadOnly, httpx.Filtered, httpx.Answer("workers", listWorkers),
	httpx.Strict, httpx.Params("queue consumerGroup after limit:integer"))

func listWorkers(ctx context.Context, r *httpx.Request) (*wire.WorkersPage, error) {
	query, err := readWorkQuery(r)
	if err != nil {
		return nil, err
	}
	workers, next, err := r.Broker.Inspect.Workers(ctx, query)
	if err != nil {
		return nil, err
	}
	page := wire.WorkersPage{Workers: make([]wire.GroupWorker, len(workers)), NextAfter: orNull(next)}
	for i, w := range workers {
		page.Workers[i] = wire.GroupWorker{
			Queue: w.Queue, Group: w.Group, Holder: identityOf(w.Caller),
			LastPollAt: orNull(httpx.InstantOf(r.Clock(), w.LastPoll)), Waiting: w.Waiting, Leases: w.Leases,
			OldestLeaseSince: orNull(httpx.InstantOf(r.Clock(), w.OldestLease)), ExpiredLeases: w.Expired,
		}
	}
	return &page, nil
}
