package broker

import (
	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Clock converts between the broker's two kinds of time. Steady time never steps, and measures leases,
// delays and ages. Wall time is that of the system clock. They differ only if Config.Wall has stepped.
//
// The zero Clock converts each time to itself. No method takes a lock.
// All times are in microseconds since 1970.
type Clock struct{ engine *engine.Engine }

// Clock returns the broker's clock.
func (b *Broker) Clock() Clock { return Clock{b.Engine} }

var noSteps state.Clock

func (c Clock) steps() *state.Clock {
	if c.engine == nil {
		return &noSteps
	}
	return &c.engine.State.Clock
}

// Now returns the steady time.
func (c Clock) Now() int64 { return c.engine.Config.Now() + c.engine.Clock.Lead() }

// Wall returns what the system clock shows at a steady time.
func (c Clock) Wall(steady int64) int64 { return c.steps().Wall(steady) }

// CreatedAt is Wall for the time of a message. It never falls within a partition.
func (c Clock) CreatedAt(partition queend.ID, steady int64) int64 {
	return c.steps().CreatedAt(partition, steady)
}

// Steady is the inverse of Wall. Of a time that the system clock has shown twice it returns the later.
func (c Clock) Steady(wall int64) int64 { return c.steps().Steady(wall) }

// Status returns the difference between the two kinds of time, and the last step.
func (c Clock) Status() engine.ClockStatus { return c.engine.Clock.Status() }
