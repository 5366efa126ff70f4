package engine

import (
	"context"

	"queend/internal/state"
)

type changeTimeKey struct{}

type changeTime struct {
	at    *int64
	noted bool
}

// WithChangeTime returns a context in which the first purge, deletion of a queue or cancellation of many timers sets
// *at to the last moment before its first record. A restore of that moment has all that the request has removed.
func WithChangeTime(ctx context.Context, at *int64) context.Context {
	return context.WithValue(ctx, changeTimeKey{}, &changeTime{at: at})
}

// NoteChangeTime sets that moment, if the context asks for it and has none yet.
func NoteChangeTime(ctx context.Context, first *state.Record) {
	if c, wanted := ctx.Value(changeTimeKey{}).(*changeTime); wanted && !c.noted {
		*c.at, c.noted = first.Timestamp-1, true
	}
}
