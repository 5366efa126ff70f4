package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
	"queend/internal/timer"
)

func TestT24_AStoredTimerKeepsItsAmbiguousExpressionUntilItIsCancelled(t *testing.T) {
	r := newRig(t)
	op := timerOp("k", 0)
	op.Cron = "0 12 * * * *"
	due := r.applyTimers(op)[0].DeliverAt
	op.Cron = "0 12 * * ? *"
	for range 2 {
		r.reopen()
		assert.Equal(t, r.applyTimers(op)[0].DeliverAt, due)
	}
	r.fireAfter(60 * state.Minute)
	assert.Equal(t, r.peekTimer("k").DeliverAt, due+60*state.Minute)

	r.reopen()
	assert.Equal(t, r.applyTimers(timer.Op{Cancel: true, Queue: "q", Key: "k"})[0].Cron, op.Cron)
	_, err := r.b.Timers.Apply(r.Context(), state.DefaultTenant, nil, []timer.Op{op})
	assert.ErrorContains(t, err, "can be read in two ways")
}
