package broker

import (
	"context"

	"queend/internal/queue/consume"
	"queend/internal/queue/produce"

	"queend"
)

// Requests and results of pushes, pops, acks and transactions.
type (
	PushItem        = produce.PushItem
	PushStatus      = produce.PushStatus
	PushResult      = produce.PushResult
	PushReceipts    = produce.PushReceipts
	PopRequest      = consume.PopRequest
	EmptyReason     = consume.EmptyReason
	Delivered       = consume.Delivered
	DeliveredFrom   = consume.DeliveredFrom
	AutopilotChoice = consume.AutopilotChoice
	PopResult       = consume.PopResult
	Signal          = consume.Signal
	AckItem         = consume.AckItem
	AckResult       = consume.AckResult
	Poll            = consume.Poll
	TxnOp           = consume.TxnOp
	TxnResult       = consume.TxnResult
	TxnOutcome      = consume.TxnOutcome
)

// The values of PushStatus, EmptyReason and Signal.
const (
	PushQueued    = produce.PushQueued
	PushDuplicate = produce.PushDuplicate
	PushBuffered  = produce.PushBuffered
	PushFailed    = produce.PushFailed
	EmptyNothing  = consume.EmptyNothing
	EmptyTimeout  = consume.EmptyTimeout
	EmptyPaused   = consume.EmptyPaused
	Completed     = consume.Completed
	Retry         = consume.Retry
	Failed        = consume.Failed
	DLQ           = consume.DLQ
)

// Push stores items, and returns a result for each once they are durable.
func (b *Broker) Push(ctx context.Context, tenant queend.ID, producer *string, items []PushItem) ([]PushResult, error) {
	return b.PushInto(ctx, nil, tenant, producer, items)
}

// PushInto is Push, but may store the results in the memory of buffer.
func (b *Broker) PushInto(
	ctx context.Context, buffer []PushResult, tenant queend.ID, producer *string, items []PushItem,
) ([]PushResult, error) {
	return b.producer.Push(ctx, buffer, tenant, producer, items)
}

// PushMany is Push for very many items. Its results take less memory.
func (b *Broker) PushMany(ctx context.Context, tenant queend.ID, producer *string, items []PushItem) (*PushReceipts, error) {
	return b.producer.PushMany(ctx, tenant, producer, items)
}

// SetAside is a record of the spool that could not be pushed.
type SetAside = produce.SetAside

// ListSetAside returns up to limit set-aside records that follow the id after, or the oldest if
// after is "". The result is empty only at the end.
func (b *Broker) ListSetAside(ctx context.Context, after string, limit int) ([]SetAside, error) {
	return b.producer.ListSetAside(ctx, after, limit)
}

// ClearSetAside deletes the set-aside records up to and including the id through, and returns their number.
func (b *Broker) ClearSetAside(ctx context.Context, through string) (int64, error) {
	return b.producer.ClearSetAside(ctx, through)
}

// DrainSpool pushes what was spooled during push maintenance. The broker calls it by itself
// unless Config.Manual is set.
func (b *Broker) DrainSpool() error { return b.producer.DrainSpool() }

// Pop claims messages for a consumer group, and waits for them if req.Wait is set.
func (b *Broker) Pop(ctx context.Context, req PopRequest) (*PopResult, error) {
	return b.consumer.Pop(ctx, req)
}

// Ack settles messages of one consumer group, and returns a result for each item.
func (b *Broker) Ack(ctx context.Context, tenant queend.ID, group string, items []AckItem) ([]AckResult, error) {
	return b.consumer.Ack(ctx, tenant, group, items)
}

// Extend renews a lease. It returns the number of its partitions and their earliest expiry.
func (b *Broker) Extend(ctx context.Context, tenant queend.ID, lease string, seconds int64) (renewed int, earliest int64, err error) {
	partitions, earliest, err := b.ExtendPartitions(ctx, tenant, lease, seconds, nil)
	return len(partitions), earliest, err
}

// ExtendPartitions is Extend for the partitions with the ids in only, or for all if that is nil. It returns
// the ids of those that it has renewed.
func (b *Broker) ExtendPartitions(ctx context.Context, tenant queend.ID, lease string, seconds int64, only []queend.ID) (renewed []queend.ID, earliest int64, err error) {
	renewal, err := b.Renew(ctx, tenant, lease, seconds, only)
	return renewal.Renewed, renewal.Earliest, err
}

// Release ends a lease early, without charging the retry budget.
func (b *Broker) Release(ctx context.Context, tenant queend.ID, lease string) (released int, err error) {
	return b.consumer.Release(ctx, tenant, lease)
}

// GiveBack undoes a pop whose response could not be written.
func (b *Broker) GiveBack(ctx context.Context, res *PopResult) { b.consumer.GiveBack(ctx, res) }

// Transaction carries out pushes and acks atomically. A rollback is an outcome, not an error.
func (b *Broker) Transaction(ctx context.Context, tenant queend.ID, producer *string, ops []TxnOp, requiredLeases []string) (TxnOutcome, error) {
	return b.consumer.Transaction(ctx, tenant, producer, ops, requiredLeases, consume.Riders{})
}
