package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/inspect"
	"queend/internal/state"
)

// partitionStanding is a partition as one group sees it.
type partitionStanding struct {
	Partition   string         `json:"partition"`
	PartitionID string         `json:"partitionId"`
	Start       int64          `json:"startOffset"`
	Next        int64          `json:"nextOffset"`
	Leased      int64          `json:"leasedMessages"`
	End         int64          `json:"endOffset"`
	Lag         int64          `json:"lag"`
	OldestAge   *int64         `json:"oldestAgeSeconds"`
	State       string         `json:"state" enum:"ready leased retry_delay delayed window isolated key_paused rate_limited concurrency_limited paused damaged storage_unavailable idle"`
	Until       *httpx.Instant `json:"until"`
	Head        headMessage    `json:"head,omitzero"`
	Priority    int64          `json:"priority,omitempty"`
	RetryCount  int64          `json:"retryCount"`
	Attempt     int64          `json:"deliveryAttempt"`
	LastError   *string        `json:"lastError"`
	Jobs        jobCounts      `json:"jobs,omitzero"`
	workerIdentity
}

// jobCounts divides the jobs in a lag. The failing ones are among the other three.
type jobCounts struct {
	Ready   int64 `json:"ready"`
	Running int64 `json:"running"`
	Delayed int64 `json:"delayed"`
	Failing int64 `json:"failing"`
}

var partitionStates = []string{
	"ready", "leased", "retry_delay", "delayed", "window", "isolated", "key_paused", "rate_limited", "concurrency_limited",
	"paused", "damaged", "storage_unavailable", "idle",
}

// headMessage is the first message of a partition that a group has not completed.
type headMessage struct {
	Offset  int64         `json:"offset"`
	ID      string        `json:"id"`
	TxnID   string        `json:"transactionId"`
	Created httpx.Instant `json:"createdAt"`
}

type groupPartitionsPage struct {
	Partitions []partitionStanding `json:"partitions"`
	NextAfter  *string             `json:"nextAfter"`
}

var _ = Routes.Add("GET /api/v1/consumer-groups/:group/queues/:queue/partitions", httpx.ReadOnly, httpx.ByPath,
	httpx.Answer("partitions", groupPartitions), httpx.Strict, httpx.Params("state prefix sort after limit:integer"))

func groupPartitions(ctx context.Context, r *httpx.Request) (*groupPartitionsPage, error) {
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
	page := groupPartitionsPage{make([]partitionStanding, len(rows)), orNull(next)}
	for i := range rows {
		page.Partitions[i] = standingOf(r.Clock(), &rows[i])
	}
	return &page, nil
}

func standingOf(clock broker.Clock, p *inspect.GroupPartition) partitionStanding {
	row := partitionStanding{
		Partition: p.Partition, PartitionID: p.PartitionID.String(), Lag: p.Lag, OldestAge: ageOf(p.Lag, p.OldestAge),
		State: string(p.State), Until: orNull(httpx.InstantOf(clock, p.Until)), RetryCount: p.RetryCount, Attempt: p.Attempts,
		LastError: orNull(p.Failure.Text), workerIdentity: identityOf(p.Holder), Jobs: jobCounts(p.Jobs),
		Start: int64(p.Start), Next: int64(p.Next), Leased: p.LeasedMessages, End: int64(p.End), Priority: int64(p.Priority),
	}
	if h := p.Head; h != nil {
		row.Head = headMessage{int64(h.Offset), h.ID.String(), h.TxnID, httpx.Instant(clock.CreatedAt(p.PartitionID, h.Created))}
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
