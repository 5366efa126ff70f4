package broker

import (
	"context"
	"iter"

	"queend"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/queue/redrive"
)

// What an API needs whose clients settle each message by itself, such as that of Amazon SQS
// (docs/rules/sqs-rules.md). None of it creates a queue, except EditQueue.
type (
	QueueSetup    = admin.QueueSetup
	QueueEdit     = admin.QueueEdit
	SendRequest   = produce.SendRequest
	Sent          = produce.Sent
	Receive       = consume.Receive
	Receipt       = consume.Receipt
	ReceiptChange = consume.ReceiptChange
	ReceiptStatus = consume.ReceiptStatus
	SettleRequest = consume.SettleRequest
	MoveTask      = redrive.Task
)

// The values of ReceiptStatus.
const (
	ReceiptApplied = consume.ReceiptApplied
	ReceiptDone    = consume.ReceiptDone
	ReceiptStale   = consume.ReceiptStale
	ReceiptTooLong = consume.ReceiptTooLong
)

// QueueSetup returns the options and annotations of a queue, or a *Refusal with CodeNotFound.
func (b *Broker) QueueSetup(tenant queend.ID, name string) (QueueSetup, error) {
	return b.admin.Setup(tenant, name)
}

// QueueSetups yields the setups of the queues in the scope of ctx, sorted by name.
func (b *Broker) QueueSetups(ctx context.Context, tenant queend.ID) iter.Seq[QueueSetup] {
	return func(yield func(QueueSetup) bool) { b.admin.Setups(ctx, tenant, yield) }
}

// EditQueue creates or changes a queue atomically, by what edit returns for its present setup, or for nil if it does
// not exist. edit runs under the state lock, so it must be quick and must not call the broker.
func (b *Broker) EditQueue(ctx context.Context, tenant queend.ID, name string, edit func(*QueueSetup) (QueueEdit, error)) error {
	return b.admin.EditQueue(ctx, tenant, name, edit)
}

// CanEncrypt reports whether the broker has an encryption key.
func (b *Broker) CanEncrypt() bool { return b.engine.Keys.HasKey }

// Send stores a few messages in one record, and finds duplicates among all partitions of their queue.
func (b *Broker) Send(ctx context.Context, r *SendRequest) ([]Sent, error) {
	return b.producer.Send(ctx, r)
}

// ForgetSendKeys makes a queue accept the keys of earlier sends again.
func (b *Broker) ForgetSendKeys(ctx context.Context, tenant queend.ID, queue string) error {
	return b.producer.ForgetKeys(ctx, tenant, queue)
}

// Settle completes single messages that a pop with Receive has delivered, or sets the ends of their timeouts.
func (b *Broker) Settle(ctx context.Context, r *SettleRequest) ([]ReceiptStatus, error) {
	return b.consumer.Settle(ctx, r)
}

// StartMove begins to move the messages of a dead-letter queue in the background, and returns the id of that task.
func (b *Broker) StartMove(ctx context.Context, tenant queend.ID, source string, task MoveTask) (string, error) {
	return b.redrives.Start(ctx, tenant, source, task)
}

// MoveTasks returns the last ten tasks of a queue, the newest first.
func (b *Broker) MoveTasks(ctx context.Context, tenant queend.ID, source string) ([]MoveTask, error) {
	return b.redrives.List(ctx, tenant, source)
}

// CancelMove ends a running task, and returns how many messages it has moved.
func (b *Broker) CancelMove(ctx context.Context, tenant queend.ID, source, id string) (int64, error) {
	return b.redrives.Cancel(ctx, tenant, source, id)
}
