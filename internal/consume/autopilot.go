package consume

import (
	"queend/internal/delivery"
	"queend/internal/state"
)

// Bounds of what autopilot resolves (R78).
const (
	autopilotMinBatch = 100
	autopilotMaxBatch = 1000
	// A batch is what the group acks in a fifth of a second.
	autopilotSpan = state.Second / 5
)

// autopilot resolves the knobs that the request left out: the batch from the
// group's speed, the partitions from what is ready and who waits (R78).
func (p *popPlan) autopilot(l *popLimits) {
	choice := AutopilotChoice{Partitions: l.partitions, Batch: l.batch}
	if p.req.Batch == 0 {
		perSpan := delivery.Of(p.group).AckRate.PerSecond(p.svc.Now()) * autopilotSpan / state.Second
		choice.Batch = int(min(max(perSpan, autopilotMinBatch), autopilotMaxBatch))
	}
	if p.req.Partitions == 0 {
		waiting := len(delivery.Of(p.group).Waiters.Waiters) + 1
		share := (delivery.Of(p.group).Ready.Len() + waiting - 1) / waiting
		choice.Partitions = min(max(share, 1), MaxPopPartitions)
	}
	if p.req.Batch != 0 && p.req.Partitions != 0 {
		return
	}
	l.batch, l.partitions = choice.Batch, choice.Partitions
	p.result.Autopilot = &choice
}
