package engine

import (
	"context"

	"queend/internal/core/state"
)

type changeTimeKey struct{}

// WithChangeTime returns a context in which a purge, or the deletion of a queue, sets *at to the last moment before its
// first record. A restore of that moment has every message that the request has removed.
func WithChangeTime(ctx context.Context, at *int64) context.Context {
	return context.WithValue(ctx, changeTimeKey{}, at)
}

// NoteChangeTime sets that moment, if the context asks for it.
func NoteChangeTime(ctx context.Context, first *state.Record) {
	if at, wanted := ctx.Value(changeTimeKey{}).(*int64); wanted {
		*at = first.Timestamp - 1
	}
}
