package httpx

import (
	"context"
	"sync/atomic"
	"time"

	"queend/internal/engine"
)

// sharedDeadline provides contexts with timeout d without a timer per request. Operations that
// start within d/64 of each other share one context, so each may get up to d/64 longer.
type sharedDeadline struct {
	d    time.Duration
	last atomic.Pointer[sharedContext]
}

// sharedContext is a context and the time until which it is handed out.
type sharedContext struct {
	ctx   context.Context
	until time.Time
}

var inBatch = engine.InBatch(context.Background())

// For returns the context for an operation of r. A request that has spent time on waiting for a
// leader gets one of its own, with the time that it has left. An operation within a batch never waits.
func (s *sharedDeadline) For(r *Request) context.Context {
	if r.Batch != nil && r.Call != nil {
		return inBatch
	}
	if r.Batch != nil {
		return context.Background()
	}
	left := r.TimeLeft(s.d)
	if s.d-left <= s.d/64 {
		return r.Metered(s.From(time.Now()))
	}
	ctx, cancel := context.WithTimeout(r.Metered(context.Background()), left)
	context.AfterFunc(ctx, cancel)
	return ctx
}

// TimeLeft returns timeout, less the time that a member of a cluster has already spent on r.
func (r *Request) TimeLeft(timeout time.Duration) time.Duration {
	if r.deadline.IsZero() {
		return timeout
	}
	return min(timeout, time.Until(r.deadline))
}

// WaitLeft is TimeLeft for the wait of a long poll, in milliseconds. It is at least 1 on a member,
// because 0 would choose the default.
func (r *Request) WaitLeft(ms int64) int64 {
	if r.deadline.IsZero() {
		return ms
	}
	return max((time.Until(r.waitEnd) + time.Millisecond - 1).Milliseconds(), 1)
}

// From returns the context for an operation that starts at now. It needs no cancel call.
func (s *sharedDeadline) From(now time.Time) context.Context {
	if b := s.last.Load(); b != nil && now.Before(b.until) {
		return b.ctx
	}
	spread := s.d / 64
	ctx, cancel := context.WithTimeout(context.Background(), s.d+spread)
	context.AfterFunc(ctx, cancel)
	s.last.Store(&sharedContext{ctx, now.Add(spread)})
	return ctx
}
