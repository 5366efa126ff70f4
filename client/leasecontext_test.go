package client

import (
	"context"
	"testing"

	"gotest.tools/v3/assert"
)

func TestLeaseContextKeepsValuesAndEndsOnlyWithTheLease(t *testing.T) {
	type spanKey struct{}
	leased, lose := context.WithCancelCause(t.Context())
	hand := &inHand{run: &run{leased: leased}}
	handling, shutDown := context.WithCancel(context.WithValue(t.Context(), inHandKey{}, hand))
	ctx := LeaseContext(context.WithValue(handling, spanKey{}, "span"))
	shutDown()
	assert.NilError(t, ctx.Err())
	assert.Equal(t, ctx.Value(spanKey{}), "span")
	lose(ErrLeaseLost)
	assert.Equal(t, context.Cause(ctx), ErrLeaseLost)
	assert.Equal(t, context.Cause(LeaseContext(handling)), ErrLeaseLost) // work must not start after the loss
}
