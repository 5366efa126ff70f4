package engine

import "context"

type batchKey struct{}

// InBatch returns the context for an operation within a commit batch (see broker.CommitBatch). Await then returns at
// once, because the batch makes all records durable before any response is sent, and what else would have to wait
// returns ErrMustWait. Only an operation that says so may get this context, and only on a single node.
func InBatch(ctx context.Context) context.Context { return context.WithValue(ctx, batchKey{}, true) }

// MayWait returns ErrMustWait for a context from InBatch.
func MayWait(ctx context.Context) error {
	if ctx.Value(batchKey{}) != nil {
		return ErrMustWait
	}
	return nil
}

// BatchPayloadBytes is the size up to which an operation within a commit batch copies a stored payload.
const BatchPayloadBytes = 128 << 10

// UnlessInBatch returns load for Plan, or within a commit batch a function that returns ErrMustWait.
func UnlessInBatch(ctx context.Context, load func() error) func() error {
	return func() error {
		if err := MayWait(ctx); err != nil {
			return err
		}
		return load()
	}
}
