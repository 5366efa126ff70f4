package broker

// Bounds of what autopilot resolves (R78).
const (
	autopilotMinBatch = 100
	autopilotMaxBatch = 1000
	// A batch is what the group acks in a fifth of a second.
	autopilotSpan = Second / 5
)

// autopilot resolves the knobs that the request left out: the batch from the
// group's speed, the partitions from what is ready and who waits (R78).
func (p *popPlan) autopilot(l *popLimits) {
	choice := AutopilotChoice{Partitions: l.partitions, Batch: l.batch}
	if p.req.Batch == 0 {
		perSpan := deliveryOf(p.group).ackRate.perSecond(p.svc.now()) * autopilotSpan / Second
		choice.Batch = int(min(max(perSpan, autopilotMinBatch), autopilotMaxBatch))
	}
	if p.req.Partitions == 0 {
		waiting := len(deliveryOf(p.group).waiters.waiters) + 1
		share := (deliveryOf(p.group).ready.len() + waiting - 1) / waiting
		choice.Partitions = min(max(share, 1), maxPopPartitions)
	}
	if p.req.Batch != 0 && p.req.Partitions != 0 {
		return
	}
	l.batch, l.partitions = choice.Batch, choice.Partitions
	p.result.Autopilot = &choice
}
