package adminapi

import (
	"context"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/inspect"
)

type queuePartitionsPage struct {
	Partitions []partitionExtent `json:"partitions"`
	NextAfter  *string           `json:"nextAfter"`
}

type partitionExtent struct {
	Partition   string        `json:"partition"`
	PartitionID string        `json:"partitionId"`
	Start       int64         `json:"startOffset"`
	End         int64         `json:"endOffset"`
	Backlog     int64         `json:"backlog"`
	DeadLetters int           `json:"deadLetters"`
	StoredBytes int64         `json:"storedBytes"`
	LastPush    *wire.Instant `json:"lastPushAt"`
}

var _ = Routes.Add("GET /api/v1/resources/queues/:queue/partitions", httpx.ReadOnly, httpx.ByPath,
	httpx.Answer("partitions", queuePartitions), httpx.Strict, httpx.Params("prefix sort after limit:integer"))

func queuePartitions(ctx context.Context, r *httpx.Request) (*queuePartitionsPage, error) {
	q := &r.Query
	query := inspect.QueuePartitionsQuery{
		Tenant: r.Tenant, Queue: r.Param("queue"), Sort: inspect.PartitionOrder(q.OneOf("sort", "", "backlog", "recent", "name")),
		Prefix: q.Text("prefix", ""), After: q.Text("after", ""), Limit: readLimit(q),
	}
	if err := r.Query.Err(); err != nil {
		return nil, err
	}
	rows, next, err := r.Broker.Inspect.QueuePartitions(ctx, query)
	if err != nil {
		return nil, err
	}
	page := queuePartitionsPage{make([]partitionExtent, len(rows)), orNull(next)}
	for i, p := range rows {
		page.Partitions[i] = partitionExtent{
			Partition: p.Partition, PartitionID: p.PartitionID.String(), Start: int64(p.Start), End: int64(p.End), Backlog: p.Backlog,
			DeadLetters: p.DeadLetters, StoredBytes: p.StoredBytes,
			LastPush: orNull(wire.Instant(r.Clock().CreatedAt(p.PartitionID, p.LastPush))),
		}
	}
	return &page, nil
}
