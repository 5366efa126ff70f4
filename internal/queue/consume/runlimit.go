package consume

import (
	"cmp"

	"queend/internal/state"
)

// The option maxRunSeconds gives a lease a limit (A21). A lease does not expire there, because a claim would then
// deliver its messages again without charging a retry. Instead it outlasts the limit, and TimeOut ends it.

// timeoutGrace is how long TimeOut may be late before a lease expires as usual.
const timeoutGrace = 10 * state.Second

// runLimit returns the limit of a lease that began at a time, or state.Never.
func runLimit(q *state.Queue, claimed int64) int64 {
	if q.Options.MaxRunSeconds <= 0 {
		return state.Never
	}
	return claimed + q.Options.MaxRunSeconds*state.Second
}

// outlast returns the end to store for a lease.
func outlast(until, limit int64) int64 {
	if until < limit {
		return until
	}
	return max(until, limit+timeoutGrace)
}

// limitRun is outlast for a lease that begins now. It also makes sure that TimeOut will look at the lease.
func (cl *popClaim) limitRun(q *state.Queue, now, until int64) int64 {
	if q.Options.MaxRunSeconds <= 0 || cl.req.Receive != nil {
		return until
	}
	cl.pop.result.MaxRunSeconds = min(cmp.Or(cl.pop.result.MaxRunSeconds, state.Never), q.Options.MaxRunSeconds)
	limit := runLimit(q, now)
	cl.svc.Timeouts.checkAt(limit)
	return outlast(until, limit)
}
