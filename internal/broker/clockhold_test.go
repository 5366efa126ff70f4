package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
)

func TestTimeStandsWithinAHoldOfTheLockUnlessTheClockIsStepped(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	e := r.b.Engine
	var began, later, stepped, released int64
	e.Locked(func() {
		began = e.Now()
		r.later(state.Second)
		later = e.Now()
		e.StepClock(state.Minute)
		stepped = e.Now()
		e.Unlocked(func() { r.later(state.Second) })
		released = e.Now()
	})
	assert.Equal(t, later, began)
	assert.Equal(t, stepped, began+state.Second+state.Minute)
	assert.Equal(t, released, stepped+state.Second)
}
