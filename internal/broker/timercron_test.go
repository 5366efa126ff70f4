package broker

import (
	"testing"

	"gotest.tools/v3/assert"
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
	r.fireAfter(60 * Minute)
	assert.Equal(t, r.peekTimer("k").DeliverAt, due+60*Minute)

	r.reopen()
	assert.Equal(t, r.applyTimers(TimerOp{Cancel: true, Queue: "q", Key: "k"})[0].Cron, op.Cron)
	_, err := r.b.ApplyTimers(r.Context(), DefaultTenant, nil, []TimerOp{op})
	assert.ErrorContains(t, err, "can be read in two ways")
}
