package adminapi

import (
	"strconv"

	"queend/api/internal/httpx"
	"queend/api/wire"
	"queend/internal/broker"
	"queend/internal/inspect"
)

func CountsOf(c inspect.MessageCounts) wire.Counts {
	return wire.Counts{
		Total: c.Total, Pending: c.Pending, Processing: c.Processing, Completed: c.Completed, DeadLetter: c.DeadLetter,
	}
}

// OpenPartition and ClosePartition write the members that both listings of a queue's partitions
// share.
func OpenPartition(dst []byte, clock broker.Clock, p *inspect.PartitionRow) []byte {
	dst = append(p.ID.Append(append(dst, `{"id":"`...)), '"')
	return httpx.AppendTime(httpx.AppendText(dst, "name", p.Name), "createdAt", clock.Wall(p.Created),
		wire.LayoutMillis)
}

func ClosePartition(dst []byte, clock broker.Clock, p *inspect.PartitionRow) []byte {
	add := func(key string, timestamp *int64) {
		if timestamp != nil {
			timestamp = new(clock.CreatedAt(p.ID, *timestamp))
		}
		dst = httpx.AppendTimeOrNull(dst, key, timestamp, wire.LayoutMillis)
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
