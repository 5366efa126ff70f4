package broker

import (
	"context"
	"time"

	"queend"
	"queend/internal/kv"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
)

// CommitBatch carries out operations of many clients on one goroutine
// without waiting in between, and makes all of them durable when it ends. Their responses
// must not be sent before End has returned nil.
//
// A turn costs one commit and wakes no goroutine for each operation, which makes small
// requests cheap. It should end within about a millisecond, because what other goroutines
// append meanwhile is committed with it.
type CommitBatch struct {
	b      *Broker
	began  time.Duration
	pushes produce.Batch
	others consume.Batch
	rows   kv.Batch
}

// BeginCommitBatch begins a batch. The caller must end it, and use it on one goroutine at a time.
func (b *Broker) BeginCommitBatch() *CommitBatch {
	b.Engine.Log.BeginCommitBatch()
	return &CommitBatch{b: b, began: b.Engine.Uptime()}
}

// End returns when everything that the batch has done is durable. After an error none of the
// results may be sent: the log has failed or, on a cluster member, the error is a *Refusal. End
// clears the batch, so a long poll that still points to it keeps no messages in memory.
func (t *CommitBatch) End() error {
	defer func() { *t = CommitBatch{} }()
	t.b.Engine.Budget.NoteWait(t.b.Engine.Uptime() - t.began)
	if err := t.b.Engine.Log.EndTurn(); err != nil {
		return err
	}
	if err := t.b.Consumer.CheckLeases(&t.others); err != nil {
		return err
	}
	t.b.Producer.CountPushes(&t.pushes)
	t.b.Consumer.CountBatch(&t.others)
	return nil
}

// CanWait reports whether the batch holds only acks whose responses can be delayed without
// delaying any message. Such a batch should share the commit of the next push, instead of
// making that push wait for a commit of its own.
func (t *CommitBatch) CanWait() (can bool) {
	return t.pushes.Requests == 0 && t.rows.Calls == 0 && t.b.Consumer.CanDelay(&t.others)
}

// PushInto is produce.Service.Push within the batch. It stores the results in the memory of buffer if that is large
// enough. Errors are a *Refusal or ErrMustWait.
func (t *CommitBatch) PushInto(buffer []produce.PushResult, tenant queend.ID, producer *string, items []produce.PushItem) ([]produce.PushResult, error) {
	return t.b.Producer.PushInBatch(&t.pushes, buffer, tenant, producer, items)
}

// Ack is consume.Service.Ack within the batch. The error is ErrMustWait.
func (t *CommitBatch) Ack(
	_ context.Context, tenant queend.ID, group string, items []consume.AckItem,
) ([]consume.AckResult, error) {
	return t.b.Consumer.AckInBatch(&t.others, tenant, group, items)
}

// Send is produce.Service.Send within the batch. Errors are those of produce.Service.Send, or ErrMustWait.
func (t *CommitBatch) Send(_ context.Context, r *produce.SendRequest) ([]produce.Sent, error) {
	return t.b.Producer.SendInBatch(&t.pushes, r)
}

// Settle is consume.Service.Settle within the batch. It never fails.
func (t *CommitBatch) Settle(_ context.Context, r *consume.SettleRequest) ([]consume.ReceiptStatus, error) {
	results, _ := t.b.Consumer.SettleInBatch(&t.others, r)
	return results, nil
}

// KV is kv.Service.Run within the batch. It returns ErrMustWait for a call that is not small.
func (t *CommitBatch) KV(_ context.Context, tenant queend.ID, ops []kv.Op) (kv.Outcome, error) {
	return t.b.KV.RunInBatch(&t.rows, tenant, ops)
}

// Pop begins a pop. onWake is called when a batch should call Next again. It may run on any
// goroutine and with locks held, so it must only record that the poll is ready.
func (t *CommitBatch) Pop(req *consume.PopRequest, onWake func()) (*consume.Poll, error) {
	return t.b.Consumer.BeginPoll(req, onWake)
}

// Next tries to claim messages. If done is false, onWake will be called later. Errors are
// those of Broker.Pop.
func (t *CommitBatch) Next(q *consume.Poll) (res *consume.PopResult, done bool, err error) {
	return t.b.Consumer.PollInBatch(&t.others, q)
}
