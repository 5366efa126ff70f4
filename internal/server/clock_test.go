package server

import (
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/state"
)

func TestTheSteadyClockCountsASuspension(t *testing.T) {
	booted, slept := time.Now(), time.Duration(0)
	c := newSteadyClock(func() (time.Duration, bool) { return time.Since(booted) + slept, true })
	before := c.now()
	slept = time.Hour
	c.checked.Add(-uptimeInterval) // as the time that it takes to wake would
	passed := c.now() - before
	assert.Assert(t, passed > state.Hour-state.Minute && passed < state.Hour+state.Minute, "%d µs", passed)

	slept = 0
	c.checked.Add(-uptimeInterval)
	assert.Assert(t, c.now()-before >= passed, "the clock has gone back")
}
