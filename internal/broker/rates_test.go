package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
)

func TestTheRatesOfAQueueShowThePresent(t *testing.T) {
	r := newRig(t)
	r.later(state.Minute - r.now%state.Minute)
	wantAfter := func(d, pushed int64) {
		t.Helper()
		r.later(d)
		assert.Equal(t, r.b.Telemetry.QueueStats()[0].Last.PushMessages, pushed)
	}
	r.push("a", "b")
	wantAfter(state.Second, 2)
	wantAfter(state.Minute, 2)
	wantAfter(state.Minute, 0)
	r.push("c")
	wantAfter(state.Second, 1)
}
