package consume

import (
	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// fillWaits reports whether the pop should wait for its batch to fill (R52). A pop that was woken
// from an empty queue is served at once.
func (w *popWait) fillWaits() bool {
	if !w.req.Wait || w.pop.group == nil || w.pop.limits.batch <= 1 || w.slept || w.waiter.Expired ||
		w.svc.delivery.Closing {
		return false
	}
	m := w.pop.group.Queue.Options.MinPopWaitTime * state.Millisecond
	now := w.svc.engine.Now()
	if m <= 0 || now >= w.startedAt+m || now >= w.deadline {
		return false
	}
	estimate := w.estimate()
	if estimate == 0 || estimate >= int64(w.pop.limits.batch) {
		return false
	}
	if !w.filling {
		w.filling, w.fillEnd = true, min(w.startedAt+m, w.deadline)
		w.svc.traffic.Meters.FillWaits.Add(1)
		w.svc.delivery.WakeAt(w.waiter, w.fillEnd)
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
func (w *popWait) estimate() int64 {
	var n int64
	examined, seen, full := 0, 0, 0
	count := func(part *state.Partition) (more bool) {
		if status, _ := w.svc.delivery.ReadinessOf(part, w.pop.group, w.svc.engine.Now()); status == delivery.Ready {
			if !part.HoldsJobs() {
				seen++
			}
			examined++
			if pos, exact := delivery.PositionOf(nil, w.pop.group, part); exact {
				end := visibleEnd(part, w.svc.engine.Now()-part.Queue.Options.DelayedProcessing*state.Second)
				ready := pos.Deliverable(w.pop.group, part, end)
				most := int64(w.pop.mostFrom(part, w.pop.group, w.pop.limits.batch))
				if n += min(ready, most); ready >= most {
					full++
				}
			}
		}
		return examined < maxJobPartitions && seen < w.pop.limits.partitions && n < int64(w.pop.limits.batch)
	}
	if !w.req.Pinned {
		w.svc.delivery.EachReady(w.pop.group, count)
	}
	for _, part := range w.pop.pinned {
		count(part)
	}
	if full >= w.pop.limits.partitions {
		return int64(w.pop.limits.batch)
	}
	return n
}
