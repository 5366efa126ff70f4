package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/internal/inspect"
	"queend/internal/queue/delivery"
)

// workerIdentity says who a worker is. Each member is null if it is not known.
type workerIdentity struct {
	Worker  *string `json:"worker"`
	Address *string `json:"address"`
	Subject *string `json:"subject"`
}

func identityOf(c delivery.Caller) workerIdentity {
	return workerIdentity{orNull(c.Worker), orNull(addressOf(c)), orNull(c.Subject)}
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

// liveLease is a live lease on one partition.
type liveLease struct {
	ID        string `json:"leaseId"`
	Queue     string `json:"queue"`
	Group     string `json:"consumerGroup"`
	Partition string `json:"partition"`
	workerIdentity
	Since    httpx.Instant `json:"since"`
	Until    httpx.Instant `json:"until"`
	Offset   int64         `json:"offset"`
	Messages int64         `json:"messages"`
	Attempt  int64         `json:"deliveryAttempt"`
}

type leasesPage struct {
	Leases    []liveLease `json:"leases"`
	NextAfter *string     `json:"nextAfter"`
}

var _ = Routes.Add("GET /api/v1/leases", httpx.ReadOnly, httpx.Filtered, httpx.Answer("leases", listLeases),
	httpx.Strict, httpx.Params("queue consumerGroup after limit:integer"))

func listLeases(ctx context.Context, r *httpx.Request) (*leasesPage, error) {
	query, err := readWorkQuery(r)
	if err != nil {
		return nil, err
	}
	leases, next, err := r.Broker.Inspect.Leases(ctx, query)
	if err != nil {
		return nil, err
	}
	page := leasesPage{make([]liveLease, len(leases)), orNull(next)}
	for i, l := range leases {
		page.Leases[i] = liveLease{
			l.ID.String(), l.Queue, l.Group, l.Partition, identityOf(l.Holder), httpx.InstantOf(r.Clock(), l.Since), httpx.InstantOf(r.Clock(), l.Until),
			int64(l.First), l.Messages, l.Attempt,
		}
	}
	return &page, nil
}

// groupWorker is one worker of one group on one queue.
type groupWorker struct {
	Queue string `json:"queue"`
	Group string `json:"consumerGroup"`
	workerIdentity
	LastPoll    *httpx.Instant `json:"lastPollAt"`
	Waiting     int            `json:"waiting"`
	Leases      int            `json:"leases"`
	OldestLease *httpx.Instant `json:"oldestLeaseSince"`
	Expired     int64          `json:"expiredLeases"`
}

type workersPage struct {
	Workers   []groupWorker `json:"workers"`
	NextAfter *string       `json:"nextAfter"`
}

var _ = Routes.Add("GET /api/v1/workers", httpx.ReadOnly, httpx.Filtered, httpx.Answer("workers", listWorkers),
	httpx.Strict, httpx.Params("queue consumerGroup after limit:integer"))

func listWorkers(ctx context.Context, r *httpx.Request) (*workersPage, error) {
	query, err := readWorkQuery(r)
	if err != nil {
		return nil, err
	}
	workers, next, err := r.Broker.Inspect.Workers(ctx, query)
	if err != nil {
		return nil, err
	}
	page := workersPage{make([]groupWorker, len(workers)), orNull(next)}
	for i, w := range workers {
		page.Workers[i] = groupWorker{
			w.Queue, w.Group, identityOf(w.Caller), orNull(httpx.InstantOf(r.Clock(), w.LastPoll)), w.Waiting,
			w.Leases, orNull(httpx.InstantOf(r.Clock(), w.OldestLease)), w.Expired,
		}
	}
	return &page, nil
}
