package broker

import (
	"queend"
	"queend/sched"
)

// fillWaits reports whether the pop should wait for its batch to fill (R52).
// A pop that was woken from an empty queue is served at once.
func (p *popper) fillWaits() bool {
	if !p.r.Wait || p.group == nil || p.limits.batch <= 1 || p.slept || p.w.expired {
		return false
	}
	m := p.group.q.opts.MinPopWaitTime * Millisecond
	now := p.b.now()
	if m <= 0 || now >= p.look+m || now >= p.due {
		return false
	}
	estimate := p.estimate()
	if estimate == 0 || estimate >= int64(p.limits.batch) {
		return false
	}
	if !p.filled {
		p.filled, p.fillEnd = true, min(p.look+m, p.due)
		p.b.meters.fillWaits.Add(1)
		p.b.at(p.fillEnd, sched.Key{Kind: wheelFill, A: p.w.arrival})
	}
	return true
}

// visibleEnd is the offset after the last message stamped at or before a
// time, as far as memory knows: what is only on disk counts as old.
func (p *partition) visibleEnd(at int64) queend.Offset {
	if p.lastTime <= at {
		return p.end
	}
	return p.inMemory().firstAt(at + 1)
}

// estimate counts messages that look ready to this pop.
func (p *popper) estimate() int64 {
	var n int64
	count := func(part *partition) {
		committed, known := queend.NoOffset, false
		if r := part.rows.find(p.group.id); r != nil {
			committed = r.committed
		} else if committed, known = p.b.impliedSeen(p.group, part); !known {
			return
		}
		end := part.visibleEnd(p.b.now() - part.q.opts.DelayedProcessing*Second)
		n += int64(max(end-max(committed+1, part.start), 0))
	}
	if p.r.Pinned {
		if p.pin != nil {
			if state, _ := p.b.lookAt(p.pin, p.group, p.b.now()); state == laneReady {
				count(p.pin)
			}
		}
		return n
	}
	seen := 0
	p.group.d.ring.each(func(part *partition) bool {
		if state, _ := p.b.lookAt(part, p.group, p.b.now()); state == laneReady {
			count(part)
			seen++
		}
		return seen < p.limits.partitions && n < int64(p.limits.batch)
	})
	return n
}
