package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/inspect"
	"queend/internal/state"
)

var partitionStates = []string{
	"ready", "leased", "retry_delay", "delayed", "window", "isolated", "key_paused", "rate_limited", "concurrency_limited",
	"paused", "damaged", "storage_unavailable", "idle",
}

var _ = Routes.Add("GET /api/v1/consumer-groups/:group/queues/:queue/partitions", httpx.ReadOnly, httpx.ByPath,
	httpx.Answer("partitions", groupPartitions), httpx.Strict, httpx.Params("state prefix sort after limit:integer"))

func groupPartitions(ctx context.Context, r *httpx.Request) (*wire.GroupPartitionsPage, error) {
	q := &r.Query
	query := inspect.GroupPartitionsQuery{
		Tenant: r.Tenant, Queue: r.Param("queue"), Group: r.Param("group"),
		State:  inspect.PartitionState(q.OneOf("state", "", partitionStates...)),
		Sort:   inspect.PartitionOrder(q.OneOf("sort", "", "lag", "age", "name")),
		Prefix: q.Text("prefix", ""), After: q.Text("after", ""), Limit: readLimit(q),
	}
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	rows, next, err := r.Broker.Inspect.GroupPartitions(ctx, query)
	if err != nil {
		return nil, err
	}
	page := wire.GroupPartitionsPage{Partitions: make([]wire.PartitionStanding, len(rows)), NextAfter: orNull(next)}
	for i := range rows {
		page.Partitions[i] = standingOf(r.Clock(), &rows[i])
	}
	return &page, nil
}

func standingOf(clock broker.Clock, p *inspect.GroupPartition) wire.PartitionStanding {
	row := wire.PartitionStanding{
		Partition: p.Partition, PartitionID: p.PartitionID.String(), Lag: p.Lag,
		OldestAgeSeconds: ageOf(p.Lag, p.OldestAge), State: wire.PartitionState(p.State),
		Until: orNull(httpx.InstantOf(clock, p.Until)), RetryCount: p.RetryCount, Attempt: p.Attempts,
		LastError: orNull(p.Failure.Text), Holder: identityOf(p.Holder), Jobs: wire.JobCounts(p.Jobs),
		Start: int64(p.Start), Next: int64(p.Next), Leased: p.LeasedMessages, End: int64(p.End),
		Priority: int64(p.Priority),
	}
	if h := p.Head; h != nil {
		row.Head = wire.HeadMessage{
			Offset: int64(h.Offset), ID: h.ID.String(), TransactionID: h.TxnID,
			CreatedAt: wire.Instant(clock.CreatedAt(p.PartitionID, h.Created)),
		}
	}
	return row
}

// ageOf returns the age of a backlog in whole seconds, or nil if there is no backlog.
func ageOf(lag, age int64) *int64 {
	if lag == 0 {
		return nil
	}
	return new(age / state.Second)
}
