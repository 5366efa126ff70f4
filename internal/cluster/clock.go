package cluster

import (
	"slices"

	"queend/broker"
	"queend/internal/core/engine"
)

// The wall time of a cluster is that of the majority, so one wild clock changes nothing (CL15). Clocks
// are compared as leads: what they show minus this member's monotonic time.

// unknownLead bounds the lead of a clock of which nothing is known.
const unknownLead = int64(1) << 61

// steadyVersion is the first cluster version that logs steps of the clock.
const steadyVersion = 3

// majorityWall returns a lead that the wall clocks of a majority have reached, and one that they have
// not passed.
func (c *core) majorityWall() (least, most int64) {
	var lower, upper []int64
	for _, id := range c.members.voters() {
		low, high := c.wallLeadOf(id)
		lower, upper = append(lower, low), append(upper, high)
	}
	slices.Sort(lower)
	slices.Sort(upper)
	if majority := c.members.majority(); majority <= len(lower) {
		return lower[len(lower)-majority], upper[majority-1]
	}
	return -unknownLead, unknownLead
}

// wallLeadOf bounds the lead of a voter's wall clock. It was read before its report arrived, and after
// the report that it echoes was sent. A slow network therefore does not look like a step.
func (c *core) wallLeadOf(id uint64) (least, most int64) {
	switch p := c.peer(id); {
	case id == c.self:
		before, wall, after := c.now(), c.config.Wall(), c.now()
		return wall - after, wall - before
	case !c.heardFrom(p):
		return -unknownLead, unknownLead
	case p.Echo == 0 || p.Echo > p.reportedAt: // from an older version, or for an earlier process
		return p.Wall - p.reportedAt, unknownLead
	default:
		return p.Wall - p.reportedAt, p.Wall - p.Echo
	}
}

// shareWall lets the broker follow the wall time of the majority.
func (c *core) shareWall() {
	if c.tenure != nil {
		c.tenure.replica.SetWall(c.majorityWall())
	}
}

// noteSteady keeps the steady time that a serving leader has reported.
func (c *core) noteSteady(r *report) {
	if r.Steady != 0 {
		c.steadyLead = new(r.Steady - c.now())
	}
}

// takeOverTime returns the wall time from which a new leader learns how much time has passed.
//
// That is the majority's, unless this member has known the steady time of an earlier leader and the
// majority is well ahead of that. Its clocks have then been set, and the new leader logs that as a step.
func (c *core) takeOverTime(clock broker.Clock) (wall int64, known bool) {
	lead, _ := c.majorityWall()
	if lead == -unknownLead {
		return 0, false
	}
	if c.steadyLead != nil && c.members.Version >= steadyVersion {
		if expected := *c.steadyLead + clock.Status().Offset; lead-expected > 2*engine.StepTolerance {
			lead = expected
		}
	}
	return c.now() + lead, true
}
