// Package traffic counts requests and messages, in total and per queue and minute. The counts are
// not part of the logged state, and replay counts nothing. inspect.Telemetry saves them as the
// history.
package traffic

import (
	"cmp"
	"slices"
	"sync/atomic"
)

// Traffic counts the activity of a queue in some interval.
type Traffic struct {
	PushRequests       int64 // log records with pushes to the queue: one per request, more for a very large one
	PushMessages       int64
	PopMessages        int64
	PopEmpty           int64
	AutoAcked          int64 // popped with autoAck (R7)
	AckRequests        int64 // one per partition in a request
	AckSuccess         int64
	AckFailed          int64 // rejected acks, and accepted ones with status failed or dlq
	Transactions       int64
	Conflated          int64 // positions that conflated acks skipped (R72)
	PartitionsCreated  int64
	PartitionsDeleted  int64
	RetentionMessages  int64 // removed by retentionSeconds (R90)
	CompletedMessages  int64 // removed by completedRetentionSeconds (R91)
	EvictedMessages    int64 // removed by maxWaitTimeSeconds (R92)
	LagCount, LagTotal int64 // ages of messages when delivered, microseconds
	LagMax             int64
	PopRequests        int64 // pops that took messages of the queue
	DeadLetters        int64
}

// Add adds o to t. It runs for every record, so it avoids trafficFields.
func (t *Traffic) Add(o *Traffic) {
	t.PushRequests += o.PushRequests
	t.PushMessages += o.PushMessages
	t.PopMessages += o.PopMessages
	t.PopEmpty += o.PopEmpty
	t.AutoAcked += o.AutoAcked
	t.AckRequests += o.AckRequests
	t.AckSuccess += o.AckSuccess
	t.AckFailed += o.AckFailed
	t.Transactions += o.Transactions
	t.Conflated += o.Conflated
	t.PartitionsCreated += o.PartitionsCreated
	t.PartitionsDeleted += o.PartitionsDeleted
	t.RetentionMessages += o.RetentionMessages
	t.CompletedMessages += o.CompletedMessages
	t.EvictedMessages += o.EvictedMessages
	t.LagCount += o.LagCount
	t.LagTotal += o.LagTotal
	t.LagMax = max(t.LagMax, o.LagMax)
	t.PopRequests += o.PopRequests
	t.DeadLetters += o.DeadLetters
}

// TrafficPoint is the traffic of one bucket.
type TrafficPoint struct {
	At int64 // start of the bucket, microseconds
	Traffic
	backlog int64 // the sampled backlog plus one, or 0 without a sample; see Backlog
}

// BucketAt returns the newest bucket, after appending one if at is later. At 2*keep buckets it
// drops all but the newest keep.
func BucketAt(points *[]TrafficPoint, at int64, keep int) *TrafficPoint {
	all := *points
	if n := len(all); n == 0 || all[n-1].At < at {
		if n >= 2*keep {
			all = slices.Clone(all[n-keep+1:])
		}
		all = append(all, TrafficPoint{At: at})
		*points = all
	}
	return &all[len(all)-1]
}

// Since returns the buckets that begin at or after from. The slice is valid while
// the lock is held.
func Since(points []TrafficPoint, from int64) []TrafficPoint {
	i, _ := slices.BinarySearchFunc(points, from, func(p TrafficPoint, from int64) int { return cmp.Compare(p.At, from) })
	return points[i:]
}

// Meters are atomic totals since the process started.
type Meters struct {
	PushRequests, PushMessages atomic.Uint64
	PopRequests, PopMessages   atomic.Uint64
	AckRequests, AckMessages   atomic.Uint64
	PopWildcard, PopTargeted   atomic.Uint64
	FillWaits, FillMicros      atomic.Uint64
}

// Counters is a snapshot of Meters.
type Counters struct {
	PushRequests, PushMessages uint64
	PopRequests, PopMessages   uint64
	AckRequests, AckMessages   uint64
	PopWildcard, PopTargeted   uint64 // pops without and with a partition
	FillWaits, FillMicros      uint64 // waits for a batch to fill (R52), and their duration
}

func (m *Meters) Counters() Counters {
	return Counters{
		PushRequests: m.PushRequests.Load(), PushMessages: m.PushMessages.Load(),
		PopRequests: m.PopRequests.Load(), PopMessages: m.PopMessages.Load(),
		AckRequests: m.AckRequests.Load(), AckMessages: m.AckMessages.Load(),
		PopWildcard: m.PopWildcard.Load(), PopTargeted: m.PopTargeted.Load(),
		FillWaits: m.FillWaits.Load(), FillMicros: m.FillMicros.Load(),
	}
}
