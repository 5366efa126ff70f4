package broker

import (
	"cmp"

	"queend"
)

// retainStep looks at some partitions and logs what is due in one record.
func (svc *retentionService) retainStep(step []*partition) error {
	now := int64(0) // of the first round, so that every round asks about the same instants
	err := svc.store.planWithLookup(func(lookup *idLookup) bool {
		rec, ready := svc.begin(), true
		now = cmp.Or(now, rec.timestamp)
		for _, p := range step {
			if svc.state.partitions.get(p.id) == p {
				ready = svc.planRetention(rec, now, lookup, p) && ready
			}
		}
		if !ready {
			return false
		}
		svc.commit(rec)
		for _, p := range step {
			p.retentionDue = false
			if svc.state.partitions.get(p.id) == p {
				svc.watchRetention(p)
			}
		}
		return true
	})
	if err != nil {
		svc.locked(func() { svc.due = append(svc.due, step...) })
	}
	return err
}

// planRetention adds to a record what is due for a partition at now. It reports
// false when that needs the disk.
func (svc *retentionService) planRetention(rec *record, now int64, lookup *idLookup, p *partition) (ready bool) {
	start, ready := svc.newStart(now, lookup, p)
	if !ready {
		return false
	}
	if start < p.end && p.ordinal >= 0 {
		if p.oldest, ready = lookup.timeAt(p, start); !ready {
			return false
		}
	}
	if start > p.start {
		rec.add(&logStart{partition: p.id, start: start})
	}
	cutoff := now - svc.store.idWindow(p)
	n := 0
	kept, _ := p.leasedIDs(now)
	for n < len(p.runs()) && p.runs()[n].Last < min(start, kept) && p.runs()[n].LastTime < cutoff {
		n++
	}
	if n > 0 {
		rec.add(&idsGone{partition: p.id, below: p.runs()[n-1].Last + 1})
	}
	return true
}

// newStart is where a partition should start at now.
func (svc *retentionService) newStart(now int64, lookup *idLookup, p *partition) (start queend.Offset, ready bool) {
	if p.ordinal < 0 {
		return lowestDeadLetter(p), true
	}
	start = p.start
	if p.empty() {
		p.retentionBlocked = false
		return start, true
	}
	l := retentionLimits(&p.queue.options)
	if l.any > 0 {
		if start, ready = lookup.firstAt(p, now-l.any); !ready {
			return 0, false
		}
	}
	if l.completed == 0 {
		p.retentionBlocked = false
		return start, true
	}
	old, ready := lookup.firstAt(p, now-l.completed)
	if !ready {
		return 0, false
	}
	consumed, ready := svc.consumedByAll(lookup, p)
	if !ready {
		return 0, false
	}
	p.retentionBlocked = consumed < old
	return max(start, min(old, consumed)), true
}

// consumedByAll is the offset below which every group that ever popped is
// done; 0 when there is no such group.
func (svc *retentionService) consumedByAll(lookup *idLookup, p *partition) (low queend.Offset, ready bool) {
	low = p.end
	popped := false
	ready = true
	for _, g := range p.queue.groups {
		if !g.popped {
			continue
		}
		popped = true
		if cur := p.cursors.find(g.id); cur != nil {
			low = min(low, cur.committed+1)
			continue
		}
		committed, ok := svc.store.impliedOffset(g, p, lookup)
		if !ok {
			ready = false
			continue
		}
		low = min(low, committed+1)
	}
	if !popped {
		return 0, ready
	}
	return low, ready
}

// lowestDeadLetter is where an internal partition starts: at its lowest dead
// letter that is still there.
func lowestDeadLetter(p *partition) queend.Offset {
	if p.queue.deadLetters.len() == 0 {
		return p.end
	}
	return max(p.queue.deadLetters.at(0).storedAt, p.start) // they are filed in the order of their offsets
}
