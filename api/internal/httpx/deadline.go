package httpx

import (
	"context"
	"sync/atomic"
	"time"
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
