package broker

import (
	"testing"

	"gotest.tools/v3/assert"
)

func TestTheRatesOfAQueueShowThePresent(t *testing.T) {
	r := newRig(t)
	r.later(Minute - r.now%Minute)
	wantAfter := func(d, pushed int64) {
		t.Helper()
		r.later(d)
		assert.Equal(t, r.b.telemetry.QueueStats()[0].Last.PushMessages, pushed)
	}
	r.push("a", "b")
	wantAfter(Second, 2)
	wantAfter(Minute, 2)
	wantAfter(Minute, 0)
	r.push("c")
	wantAfter(Second, 1)
}
