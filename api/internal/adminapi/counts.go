package adminapi

import (
	"strconv"

	"queend/api/internal/httpx"
	"queend/internal/broker"
	"queend/internal/inspect"
)

// Counts are the message counts by state. Failed is always null, because a failed message is either
// pending again or a dead letter.
type Counts struct {
	Total      int64  `json:"total"`
	Pending    int64  `json:"pending"`
	Processing int64  `json:"processing"`
	Completed  int64  `json:"completed"`
	Failed     *int64 `json:"failed"`
	DeadLetter int64  `json:"deadLetter"`
}

func CountsOf(c inspect.MessageCounts) Counts {
	return Counts{
		Total: c.Total, Pending: c.Pending, Processing: c.Processing, Completed: c.Completed, DeadLetter: c.DeadLetter,
	}
}

// OpenPartition and ClosePartition write the members that both listings of a queue's partitions
// share.
func OpenPartition(dst []byte, clock broker.Clock, p *inspect.PartitionRow) []byte {
	dst = append(p.ID.Append(append(dst, `{"id":"`...)), '"')
	return httpx.AppendTime(httpx.AppendText(dst, "name", p.Name), "createdAt", clock.Wall(p.Created), httpx.LayoutMillis)
}

func ClosePartition(dst []byte, clock broker.Clock, p *inspect.PartitionRow) []byte {
	add := func(key string, timestamp *int64) {
		if timestamp != nil {
			timestamp = new(clock.CreatedAt(p.ID, *timestamp))
		}
		dst = httpx.AppendTimeOrNull(dst, key, timestamp, httpx.LayoutMillis)
	}
	add("oldestMessage", p.Oldest)
	add("newestMessage", p.Newest)
	return append(dst, '}')
}

// AppendCounts writes a member in the shape of Counts, with or without "failed".
func AppendCounts(dst []byte, key string, c *inspect.MessageCounts, failed bool) []byte {
	dst = strconv.AppendInt(append(httpx.AppendKey(dst, key), `{"total":`...), c.Total, 10)
	dst = httpx.AppendInt(dst, "pending", c.Pending)
	dst = httpx.AppendInt(dst, "processing", c.Processing)
	dst = httpx.AppendInt(dst, "completed", c.Completed)
	if failed {
		dst = httpx.AppendNull(dst, "failed")
	}
	return append(httpx.AppendInt(dst, "deadLetter", c.DeadLetter), '}')
}
