package broker

import (
	"context"

	"queend"
	"queend/internal/queue/produce"
	"queend/internal/timer"
)

// Requests and results of timers.
type (
	Delay         = produce.Delay
	TimerOp       = timer.Op
	TimerStatus   = timer.Status
	TimerResult   = timer.Result
	Timer         = timer.Info
	TimerPage     = timer.Page
	TimerQueue    = timer.QueueSummary
	TimerStats    = timer.Stats
	TimerCounters = timer.Counters
)

// The values of TimerStatus.
const (
	TimerScheduled   = timer.Scheduled
	TimerRescheduled = timer.Rescheduled
	TimerCancelled   = timer.Cancelled
	TimerAbsent      = timer.Absent
)

// The reasons of the rejections of timer operations.
const (
	ReasonBadTimerOp         = timer.ReasonBadOp
	ReasonTimerQueueRequired = timer.ReasonQueueRequired
	ReasonTooManyTimers      = timer.ReasonTooManyOps
)

const (
	// PushScheduled is the PushStatus of an item with a Delay, which has become a timer.
	PushScheduled = produce.PushScheduled
	// MaxPageTimers is the most timers in a TimerPage.
	MaxPageTimers = timer.MaxPageTimers
)

// ApplyTimers schedules and cancels timers atomically, and returns a result for each operation once
// that is durable.
func (b *Broker) ApplyTimers(ctx context.Context, tenant queend.ID, producer *string, ops []TimerOp) ([]TimerResult, error) {
	return b.timers.Apply(ctx, tenant, producer, ops)
}

// CancelTimer is ApplyTimers for one cancel, which no limit refuses. txn is echoed if the timer is absent.
func (b *Broker) CancelTimer(ctx context.Context, tenant queend.ID, queue, key string, txn []byte) (TimerResult, error) {
	return b.timers.Cancel(ctx, tenant, queue, key, txn)
}

// MaxTimerOps returns how many timer operations a call or a transaction may have.
func (b *Broker) MaxTimerOps() int { return b.engine.Config.TimersMaxOps }

// PeekTimer returns a pending timer with its payload, or nil.
func (b *Broker) PeekTimer(ctx context.Context, tenant queend.ID, queue, key string) (*Timer, error) {
	return b.timers.Peek(ctx, tenant, queue, key)
}

// DecryptTimer replaces an encrypted payload with the one that a consumer would receive. It leaves
// the timer as it is if no key decrypts the payload.
func (b *Broker) DecryptTimer(t *Timer) {
	if !t.Encrypted {
		return
	}
	if payload, decrypted := b.engine.Keys.Decrypt(t.Payload); decrypted {
		t.Payload, t.Encrypted = payload, false
	}
}

// Timers lists the timers of a queue whose keys sort after a key, without their payloads.
func (b *Broker) Timers(ctx context.Context, tenant queend.ID, queue, after string, limit int) (TimerPage, error) {
	return b.timers.Search(ctx, TimerQuery{Tenant: tenant, Queue: queue, After: after, Limit: limit})
}

// CountTimers returns how many timers of a queue have keys that begin with a prefix, which may be empty.
func (b *Broker) CountTimers(ctx context.Context, tenant queend.ID, queue, prefix string) (int, error) {
	return b.timers.Count(ctx, tenant, queue, prefix)
}

// TimerQueues lists the queues that have timers.
func (b *Broker) TimerQueues(ctx context.Context, tenant queend.ID) ([]TimerQueue, error) {
	return b.timers.Queues(ctx, tenant)
}

// TimerStats describes the timers of all tenants, in constant time.
func (b *Broker) TimerStats() TimerStats { return b.timers.Stats() }

// FireTimers fires the timers that are due. The broker calls it by itself unless Config.Manual is set,
// and so does Maintain.
func (b *Broker) FireTimers() error { return b.timers.Fire() }
