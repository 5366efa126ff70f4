package reports

import (
	"github.com/valyala/fasthttp"

	"queend/api/internal/httpx"
	"queend/broker"
)

// QueuePartitionsPage is the response to GET /api/v1/resources/queues/:queue/partitions.
type QueuePartitionsPage struct {
	Partitions []partitionExtent `json:"partitions"`
	NextAfter  *string           `json:"nextAfter"`
}

type partitionExtent struct {
	Partition   string         `json:"partition"`
	PartitionID string         `json:"partitionId"`
	Start       int64          `json:"startOffset"`
	End         int64          `json:"endOffset"`
	Backlog     int64          `json:"backlog"`
	DeadLetters int            `json:"deadLetters"`
	StoredBytes int64          `json:"storedBytes"`
	LastPush    *httpx.Instant `json:"lastPushAt"`
}

var _ = Routes.Add("GET /api/v1/resources/queues/:queue/partitions", httpx.ReadOnly, httpx.ByPath,
	httpx.Plain(queuePartitions), httpx.Params("prefix sort after limit:integer"))

func queuePartitions(r *httpx.Request) {
	if !r.TakesOnly() {
		return
	}
	q := &r.Query
	query := broker.QueuePartitionsQuery{
		Tenant: r.Tenant, Queue: r.Param("queue"), Sort: broker.PartitionOrder(q.OneOf("sort", "", "backlog", "recent", "name")),
		Prefix: q.Text("prefix", ""), After: q.Text("after", ""), Limit: readLimit(q),
	}
	if r.BadQuery() {
		return
	}
	ctx, cancel := r.StatementContext()
	defer cancel()
	rows, next, err := r.Broker.QueuePartitions(ctx, query)
	if err != nil {
		r.Refuse(err, "partitions")
		return
	}
	page := QueuePartitionsPage{make([]partitionExtent, len(rows)), orNull(next)}
	for i, p := range rows {
		page.Partitions[i] = partitionExtent{
			Partition: p.Partition, PartitionID: p.PartitionID.String(), Start: int64(p.Start), End: int64(p.End), Backlog: p.Backlog,
			DeadLetters: p.DeadLetters, StoredBytes: p.StoredBytes, LastPush: orNull(httpx.Instant(r.Clock().CreatedAt(p.PartitionID, p.LastPush))),
		}
	}
	r.Respond(fasthttp.StatusOK, page)
}
