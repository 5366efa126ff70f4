package consume

import (
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// The bounds of autopilot's batch size (R78).
const (
	autopilotMinBatch = 100
	autopilotMaxBatch = 1000
	// A batch is as many messages as the group acks in this time.
	autopilotSpan = state.Second / 5
)

// autopilot chooses the limits that the request omits: the batch from the group's ack rate, and
// the partitions as a fair share of the ready ones among the waiting pops (R78).
func (p *popPlan) autopilot(limits *popLimits) {
	choice := AutopilotChoice{Partitions: limits.partitions, Batch: limits.batch}
	if p.req.Batch == 0 {
		perSpan := delivery.Of(p.group).AckRate.PerSecond(p.svc.engine.Now()) * autopilotSpan / state.Second
		choice.Batch = int(min(max(perSpan, autopilotMinBatch), autopilotMaxBatch))
	}
	if p.req.Partitions == 0 {
		waiting := len(delivery.Of(p.group).Waiters.Waiters) + 1
		share := (p.svc.delivery.CountClaimable(p.group) + waiting - 1) / waiting
		choice.Partitions = min(max(share, 1), MaxPopPartitions)
	}
	if p.req.Batch != 0 && p.req.Partitions != 0 {
		return
	}
	limits.batch, limits.partitions = choice.Batch, choice.Partitions
	p.result.Autopilot = &choice
}
