package consume

import (
	"cmp"

	"queend/internal/state"
)

// backoff is what a retry delay depends on besides the options of its queue (A2). Delays are in milliseconds.
type backoff struct {
	retryDelay int64   // the delay after a failure if the queue has no redeliveryDelayMs
	random     float64 // in [0, 1): how much of the queue's jitter is added
}

// backoffOf draws the jitter of one delay. The caller holds the lock.
func (svc *Service) backoffOf(o *state.Options) (b backoff) {
	if svc.engine.Config.APIDefaults >= 2 {
		b.retryDelay = o.RetryDelay
	}
	if o.RedeliveryJitterPercent > 0 {
		b.random = svc.engine.Config.Rand.Float64()
	}
	return b
}

// after returns the delay after a number of failures.
func (b backoff) after(o *state.Options, charges int64) int64 {
	return cmp.Or(redeliveryDelay(o, charges), b.retryDelay)
}

// withJitter only ever adds to a delay, because a worker may be passing on a Retry-After. A share of a delay of days
// would make the job hours late, so it is a share of no more than the queue's own longest delay.
func (b backoff) withJitter(o *state.Options, delay int64) int64 {
	const fiveMinutes = 300_000
	spread := min(delay, max(o.RedeliveryDelayMaxMS, o.RedeliveryDelayMS, b.retryDelay, fiveMinutes))
	return delay + int64(float64(spread*o.RedeliveryJitterPercent)/100*b.random)
}

// redeliveryDelay doubles with each consecutive failure.
func redeliveryDelay(o *state.Options, charges int64) int64 {
	d := o.RedeliveryDelayMS
	for ; charges > 1 && d > 0 && d < o.RedeliveryDelayMaxMS; charges-- {
		d = min(2*d, o.RedeliveryDelayMaxMS)
	}
	return d
}
