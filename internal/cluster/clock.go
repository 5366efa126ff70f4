package cluster

import (
	"slices"

	"queend/internal/broker"
	"queend/internal/engine"
)

// The wall time of a cluster is that of the majority, so one wild clock changes nothing (CL15). Clocks
// are compared as leads: what they show minus this member's monotonic time.

// wallClock follows the wall time of the majority.
type wallClock struct {
	*shared
	peers *peers

	steadyLead *int64 // of the steady clock of the last leader that was heard
}

// unknownLead bounds the lead of a clock of which nothing is known.
const unknownLead = int64(1) << 61

// majority returns a lead that the wall clocks of a majority have reached, and one that they have
// not passed.
func (w *wallClock) majority() (least, most int64) {
	var lower, upper []int64
	for _, id := range w.members.voters() {
		low, high := w.leadOf(id)
		lower, upper = append(lower, low), append(upper, high)
	}
	slices.Sort(lower)
	slices.Sort(upper)
	if majority := w.members.majority(); majority <= len(lower) {
		return lower[len(lower)-majority], upper[majority-1]
	}
	return -unknownLead, unknownLead
}

// leadOf bounds the lead of a voter's wall clock. It was read before its report arrived, and after
// the report that it echoes was sent. A slow network therefore does not look like a step.
func (w *wallClock) leadOf(id uint64) (least, most int64) {
	switch p := w.peers.of(id); {
	case id == w.self:
		before, wall, after := w.now(), w.config.Wall(), w.now()
		return wall - after, wall - before
	case !w.peers.heardFrom(p):
		return -unknownLead, unknownLead
	case p.Echo == 0 || p.Echo > p.reportedAt: // it has heard nothing yet, or only an earlier process
		return p.Wall - p.reportedAt, unknownLead
	default:
		return p.Wall - p.reportedAt, p.Wall - p.Echo
	}
}

// share lets the broker follow the wall time of the majority.
func (w *wallClock) share() {
	if w.tenure != nil {
		w.tenure.replica.SetWall(w.majority())
	}
}

// noteSteady keeps the steady time that a serving leader has reported.
func (w *wallClock) noteSteady(r *report) {
	if r.Steady != 0 {
		w.steadyLead = new(r.Steady - w.now())
	}
}

// takeOverTime returns the wall time from which a new leader learns how much time has passed.
//
// That is the majority's, unless this member has known the steady time of an earlier leader and the
// majority is well ahead of that. Its clocks have then been set, and the new leader logs that as a step.
func (w *wallClock) takeOverTime(clock broker.Clock) (wall int64, known bool) {
	lead, _ := w.majority()
	if lead == -unknownLead {
		return 0, false
	}
	if w.steadyLead != nil {
		if expected := *w.steadyLead + clock.Status().Offset; lead-expected > 2*engine.StepTolerance {
			lead = expected
		}
	}
	return w.now() + lead, true
}
