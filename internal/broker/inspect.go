package broker

import (
	"context"

	"queend"
	"queend/internal/inspect"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/delivery"
	"queend/internal/queue/loss"
)

// Requests and results that explain why messages do or do not move.
type (
	Caller               = delivery.Caller
	JobCounts            = delivery.JobCounts
	GroupPartitionsQuery = inspect.GroupPartitionsQuery
	GroupPartition       = inspect.GroupPartition
	HeadMessage          = inspect.HeadMessage
	PartitionState       = inspect.PartitionState
	PartitionOrder       = inspect.PartitionOrder
	WorkQuery            = inspect.WorkQuery
	Lease                = inspect.Lease
	Worker               = inspect.Worker
	Diagnosis            = inspect.Diagnosis
	Finding              = inspect.Finding
	Cause                = inspect.Cause
	QueueGauges          = inspect.QueueGauges
	GroupGauges          = inspect.GroupGauges
	Severity             = inspect.Severity
	BacklogQuery         = inspect.BacklogQuery
	BacklogOrder         = inspect.BacklogOrder
	BacklogReport        = inspect.BacklogReport
	QueueBacklog         = inspect.QueueBacklog
	GroupBacklog         = inspect.GroupBacklog
	BacklogStatus        = inspect.Status
	Flow                 = inspect.Flow
	QueuePartitionsQuery = inspect.QueuePartitionsQuery
	QueuePartition       = inspect.QueuePartition
	Loss                 = loss.Loss
	Passed               = inspect.Passed
)

// GroupPartitions returns a page of the partitions of a queue as one group sees them, and the
// After of the next page or "".
func (b *Broker) GroupPartitions(ctx context.Context, q GroupPartitionsQuery) (rows []GroupPartition, nextAfter string, err error) {
	return b.inspect.GroupPartitions(ctx, q)
}

// QueuePartitions returns a page of the partitions of a queue, and the After of the next page or "".
func (b *Broker) QueuePartitions(ctx context.Context, q QueuePartitionsQuery) (rows []QueuePartition, nextAfter string, err error) {
	return b.inspect.QueuePartitions(ctx, q)
}

// Backlog reports the condition of queues and their groups. It is cheap enough to be called every
// few seconds, because it measures large or many busy queues less often than that.
func (b *Broker) Backlog(ctx context.Context, q BacklogQuery) (*BacklogReport, error) {
	return b.inspect.Backlog(ctx, q)
}

// Losses counts the messages that were removed before a group had consumed them, in the queues of all
// tenants and since the broker started.
func (b *Broker) Losses() []Loss { return b.losses.All() }

// Expiries counts the expired messages that each group has passed, in the queues of all tenants and since the
// broker started.
func (b *Broker) Expiries() []Passed { return b.inspect.Expiries() }

// FilteredOut is like Expiries, for the messages that did not match the filter of a group.
func (b *Broker) FilteredOut() []Passed { return b.inspect.FilteredOut() }

// QueueWork counts the outcomes, waits and run times of a queue.
type QueueWork = traffic.QueueWork

// Work returns those counts for the queues of all tenants.
func (b *Broker) Work() []QueueWork { return b.traffic.AllWork() }

// Reader names a group on a queue.
type Reader = inspect.Reader

// Busy returns the queues in which a reader has work to do now.
func (b *Broker) Busy(ctx context.Context, tenant queend.ID, readers []Reader) ([]string, error) {
	return b.inspect.Busy(ctx, tenant, readers)
}

// Diagnose explains why the messages of a queue do or do not reach a group.
func (b *Broker) Diagnose(ctx context.Context, tenant queend.ID, queue, group string) (*Diagnosis, error) {
	return b.inspect.Diagnose(ctx, tenant, queue, group)
}

// Leases returns a page of the live leases, the oldest first, and the After of the next page or "".
func (b *Broker) Leases(ctx context.Context, q WorkQuery) (rows []*Lease, nextAfter string, err error) {
	return b.inspect.Leases(ctx, q)
}

// Workers returns a page of the workers that wait, hold a lease or have popped in the last hour,
// and the After of the next page or "".
func (b *Broker) Workers(ctx context.Context, q WorkQuery) (rows []*Worker, nextAfter string, err error) {
	return b.inspect.Workers(ctx, q)
}

// Gauges returns the backlog of every group and the size of every queue. The values of a very large
// queue are from a measurement in the background, which the previous call has started.
func (b *Broker) Gauges() []QueueGauges { return b.inspect.Gauges() }
