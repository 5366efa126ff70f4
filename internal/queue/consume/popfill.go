package consume

import (
	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// fillWaits reports whether the pop should wait for its batch to fill (R52). A pop that was woken
// from an empty queue is served at once.
func (p *popPlan) fillWaits() bool {
	if !p.req.Wait || p.group == nil || p.limits.batch <= 1 || p.slept || p.waiter.Expired || p.svc.delivery.Closing {
		return false
	}
	m := p.group.Queue.Options.MinPopWaitTime * state.Millisecond
	now := p.svc.engine.Now()
	if m <= 0 || now >= p.startedAt+m || now >= p.deadline {
		return false
	}
	estimate := p.estimate()
	if estimate == 0 || estimate >= int64(p.limits.batch) {
		return false
	}
	if !p.filling {
		p.filling, p.fillEnd = true, min(p.startedAt+m, p.deadline)
		p.svc.traffic.Meters.FillWaits.Add(1)
		p.svc.delivery.WakeAt(p.waiter, p.fillEnd)
	}
	return true
}

// visibleEnd is the offset after the last message pushed at or before a time. Messages that are
// only on disk count as old enough.
func visibleEnd(p *state.Partition, at int64) queend.Offset {
	if p.LastPush <= at {
		return p.End
	}
	return p.CurrentTail().FirstAt(at + 1)
}

// estimate counts messages that look ready to this pop. If perPartition keeps the pop from getting any
// more, the batch counts as full, because waiting would gain nothing.
func (p *popPlan) estimate() int64 {
	var n int64
	examined, seen, full := 0, 0, 0
	count := func(part *state.Partition) (more bool) {
		if status, _ := p.svc.delivery.ReadinessOf(part, p.group, p.svc.engine.Now()); status == delivery.Ready {
			if !part.HoldsJobs() {
				seen++
			}
			examined++
			if pos, exact := delivery.PositionOf(nil, p.group, part); exact {
				end := visibleEnd(part, p.svc.engine.Now()-part.Queue.Options.DelayedProcessing*state.Second)
				ready, most := int64(max(end-pos.Next, 0)), int64(p.mostFrom(part, p.group, p.limits.batch))
				if pos.Cursor.Parallel(part) {
					ready = max(pos.MostDeliverable(p.group, part)-int64(part.End-end), 0)
				}
				if n += min(ready, most); ready >= most {
					full++
				}
			}
		}
		return examined < maxJobPartitions && seen < p.limits.partitions && n < int64(p.limits.batch)
	}
	if !p.req.Pinned {
		p.svc.delivery.EachReady(p.group, count)
	}
	for _, part := range p.pinned {
		count(part)
	}
	if full >= p.limits.partitions {
		return int64(p.limits.batch)
	}
	return n
}
