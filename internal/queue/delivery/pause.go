package delivery

import (
	"queend"
	"queend/internal/state"
	"queend/sched"
)

// A paused group's partitions become ready as usual, but no pop takes them or is woken for them.
// When the pause ends, a sweep wakes the pops that are still parked. A pause therefore needs one
// timer, however many partitions the queue has.

// Paused reports whether a group is paused now. It reads the clock only if the group was paused and not resumed.
func (d *Dispatcher) Paused(g *state.Group) bool {
	return g.PausedUntil > 0 && g.Paused(d.engine.Now())
}

// armPause sets the timer for the end of a group's pause, if it has one.
func (d *Dispatcher) armPause(g *state.Group) {
	if d.Paused(g) && g.PausedUntil != state.Never {
		d.engine.Wheel.Schedule(g.PausedUntil, sched.Key{Kind: d.pauseTimer, A: uint64(g.ID)})
	}
}

func (d *Dispatcher) onPauseTimer(now int64, k sched.Key) {
	if g := d.state.Groups[queend.GroupID(k.A)]; g != nil && !g.Paused(now) {
		d.sweepGroup(g)
	}
}
