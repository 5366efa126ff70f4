package broker

import (
	"cmp"

	"queend"
)

// retainStep looks at some partitions and logs what is due in one record.
func (b *Broker) retainStep(step []*partition) error {
	now := int64(0) // of the first round, so that every round asks about the same instants
	err := b.planWithLookup(func(lookup *idLookup) bool {
		rec, ready := b.begin(), true
		now = cmp.Or(now, rec.timestamp)
		for _, p := range step {
			if b.state.partitions.get(p.id) == p {
				ready = b.planRetention(rec, now, lookup, p) && ready
			}
		}
		if !ready {
			return false
		}
		b.commit(rec)
		for _, p := range step {
			p.retentionDue = false
			if b.state.partitions.get(p.id) == p {
				b.watchRetention(p)
			}
		}
		return true
	})
	if err != nil {
		b.locked(func() { b.retention.due = append(b.retention.due, step...) })
	}
	return err
}

// planRetention adds to a record what is due for a partition at now. It reports
// false when that needs the disk.
func (b *Broker) planRetention(rec *record, now int64, lookup *idLookup, p *partition) (ready bool) {
	start, ready := b.newStart(now, lookup, p)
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
	cutoff := now - b.idWindow(p)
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
func (b *Broker) newStart(now int64, lookup *idLookup, p *partition) (start queend.Offset, ready bool) {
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
	consumed, ready := b.consumedByAll(lookup, p)
	if !ready {
		return 0, false
	}
	p.retentionBlocked = consumed < old
	return max(start, min(old, consumed)), true
}

// consumedByAll is the offset below which every group that ever popped is
// done; 0 when there is no such group.
func (b *Broker) consumedByAll(lookup *idLookup, p *partition) (low queend.Offset, ready bool) {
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
		committed, ok := b.impliedOffset(g, p, lookup)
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
