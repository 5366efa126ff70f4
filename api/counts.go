package api

import (
	"strconv"

	"queend/broker"
)

// counts are the six figures of messages. Failed is not measured: a failed
// message is pending again or a dead letter.
type counts struct {
	Total      int64  `json:"total"`
	Pending    int64  `json:"pending"`
	Processing int64  `json:"processing"`
	Completed  int64  `json:"completed"`
	Failed     *int64 `json:"failed"`
	DeadLetter int64  `json:"deadLetter"`
}

func countsOf(c broker.MessageCounts) counts {
	return counts{
		Total: c.Total, Pending: c.Pending, Processing: c.Processing, Completed: c.Completed, DeadLetter: c.DeadLetter,
	}
}

// openPartition and closePartition write what both listings of a queue's partitions have.
func openPartition(dst []byte, p *broker.PartitionRow) []byte {
	dst = append(p.ID.Append(append(dst, `{"id":"`...)), '"')
	return appendTime(appendText(dst, "name", p.Name), "createdAt", p.Created, layoutMillis)
}

func closePartition(dst []byte, p *broker.PartitionRow) []byte {
	return append(appendInstant(appendInstant(dst, "oldestMessage", p.Oldest), "newestMessage", p.Newest), '}')
}

// appendCounts writes a member like counts, or without failed like fiveCounts.
func appendCounts(dst []byte, key string, c *broker.MessageCounts, failed bool) []byte {
	dst = strconv.AppendInt(append(appendKey(dst, key), `{"total":`...), c.Total, 10)
	dst = appendInt(dst, "pending", c.Pending)
	dst = appendInt(dst, "processing", c.Processing)
	if dst = appendInt(dst, "completed", c.Completed); failed {
		dst = appendNull(dst, "failed")
	}
	return append(appendInt(dst, "deadLetter", c.DeadLetter), '}')
}
