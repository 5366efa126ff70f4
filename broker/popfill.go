package broker

import (
	"queend"
)

// fillWaits reports whether the pop should wait for its batch to fill (R52).
// A pop that was woken from an empty queue is served at once.
func (p *popPlan) fillWaits() bool {
	if !p.req.Wait || p.group == nil || p.limits.batch <= 1 || p.slept || p.waiter.expired {
		return false
	}
	m := p.group.queue.options.MinPopWaitTime * Millisecond
	now := p.svc.now()
	if m <= 0 || now >= p.startedAt+m || now >= p.due {
		return false
	}
	estimate := p.estimate()
	if estimate == 0 || estimate >= int64(p.limits.batch) {
		return false
	}
	if !p.filled {
		p.filled, p.fillEnd = true, min(p.startedAt+m, p.due)
		p.svc.traffic.meters.fillWaits.Add(1)
		p.svc.delivery.wakeAt(p.waiter, p.fillEnd)
	}
	return true
}

// visibleEnd is the offset after the last message stamped at or before a
// time, as far as memory knows: what is only on disk counts as old.
func visibleEnd(p *partition, at int64) queend.Offset {
	if p.lastPush <= at {
		return p.end
	}
	return p.currentTail().firstAt(at + 1)
}

// estimate counts messages that look ready to this pop.
func (p *popPlan) estimate() int64 {
	var n int64
	count := func(part *partition) {
		committed, known := queend.NoOffset, false
		if cur := part.cursors.find(p.group.id); cur != nil {
			committed = cur.committed
		} else if committed, known = p.svc.delivery.knownImpliedOffset(p.group, part); !known {
			return
		}
		end := visibleEnd(part, p.svc.now()-part.queue.options.DelayedProcessing*Second)
		n += int64(max(end-max(committed+1, part.start), 0))
	}
	if p.req.Pinned {
		if p.pinned != nil {
			if status, _ := p.svc.delivery.readinessOf(p.pinned, p.group, p.svc.now()); status == partitionReady {
				count(p.pinned)
			}
		}
		return n
	}
	seen := 0
	deliveryOf(p.group).ready.each(func(part *partition) bool {
		if status, _ := p.svc.delivery.readinessOf(part, p.group, p.svc.now()); status == partitionReady {
			count(part)
			seen++
		}
		return seen < p.limits.partitions && n < int64(p.limits.batch)
	})
	return n
}
