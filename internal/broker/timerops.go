package broker

import (
	"context"

	"queend"
	"queend/internal/timer"
)

// Requests and results of an operator's work on timers.
type (
	TimerQuery        = timer.Query
	TimerSelection    = timer.Selection
	TimerCancellation = timer.Cancellation
	TimerFired        = timer.Fired
)

// SearchTimers is Timers with filters on the key, and optionally in the order of firing.
func (b *Broker) SearchTimers(ctx context.Context, q TimerQuery) (TimerPage, error) {
	return b.timers.Search(ctx, q)
}

// CancelTimers cancels many timers of a queue. It is not atomic, but can be repeated.
func (b *Broker) CancelTimers(ctx context.Context, s TimerSelection) (TimerCancellation, error) {
	return b.timers.CancelMany(ctx, s)
}

// FireTimerNow pushes the message of a timer at once. A recurring timer keeps its schedule, and any
// other ends.
func (b *Broker) FireTimerNow(ctx context.Context, tenant queend.ID, queue, key string) (TimerFired, error) {
	return b.timers.FireNow(ctx, tenant, queue, key)
}
