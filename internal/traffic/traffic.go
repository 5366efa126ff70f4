package traffic

import "slices"

// Traffic counts what happened on a queue in some stretch of time.
type Traffic struct {
	PushRequests       int64 // log records with pushes to the queue: one per request, more for a very large one
	PushMessages       int64
	PopMessages        int64
	PopEmpty           int64
	AutoAcked          int64 // of the popped messages, consumed by their delivery (R7)
	AckRequests        int64 // per partition that a call names
	AckSuccess         int64
	AckFailed          int64 // refused items, and failed and dlq that were carried out
	Transactions       int64
	Conflated          int64 // positions that conflated acks skipped (R72)
	PartitionsCreated  int64
	PartitionsDeleted  int64
	RetentionMessages  int64 // removed by R90
	CompletedMessages  int64 // removed by R91
	EvictedMessages    int64 // removed by R92
	LagCount, LagTotal int64 // ages of messages when delivered, microseconds
	LagMax             int64
	PopRequests        int64 // pops that took messages of the queue
	DeadLetters        int64 // filed
}

// Add adds another stretch to t. It is called for every record, so it takes
// the fields one by one.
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
	At int64 // begin of the bucket, microseconds
	Traffic
}

// BucketAt returns the newest bucket, which is made if it begins later than
// the one there is. The clock does not go back.
func BucketAt(points *[]TrafficPoint, at int64, keep int) *Traffic {
	all := *points
	if n := len(all); n == 0 || all[n-1].At < at {
		if n >= 2*keep {
			all = slices.Clone(all[n-keep+1:])
		}
		all = append(all, TrafficPoint{At: at})
		*points = all
	}
	return &all[len(all)-1].Traffic
}

// Since returns the buckets that begin at or after from. The slice is valid while
// the lock is held.
func Since(points []TrafficPoint, from int64) []TrafficPoint {
	i, _ := slices.BinarySearchFunc(points, from, func(p TrafficPoint, from int64) int {
		if p.At < from {
			return -1
		}
		return 1
	})
	return points[i:]
}
