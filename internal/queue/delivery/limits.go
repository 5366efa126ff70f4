package delivery

import "queend/internal/state"

// LimitsOf returns the scheduler of a group for reading, or nil if the group has no flow policy.
func LimitsOf(g *state.Group) *Scheduler {
	if s := Of(g).scheduled; s != nil {
		return s.Scheduler
	}
	return nil
}
