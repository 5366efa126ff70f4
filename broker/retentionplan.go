package broker

import "queend"

// retainStep looks at some partitions and logs what is due in one record.
func (b *Broker) retainStep(step []*partition) error {
	f := b.newFinder()
	defer f.release()
	now := int64(0) // of the first round: the others ask about the same instants
	for done := false; !done; {
		b.locked(func() {
			t := b.begin()
			if now == 0 {
				now = t.stamp
			}
			done = true
			for _, p := range step {
				if b.state.partitions.get(p.id) == p {
					done = b.planRetention(t, now, f, p) && done
				}
			}
			if !done {
				return
			}
			b.commit(t)
			for _, p := range step {
				p.listed = false
				if b.state.partitions.get(p.id) == p {
					b.watchRetention(p)
				}
			}
		})
		if done {
			break
		}
		if err := f.load(); err != nil {
			b.locked(func() { b.storage.retention.due = append(b.storage.retention.due, step...) })
			return err
		}
	}
	return nil
}

// planRetention adds to a record what is due for a partition at now. It reports
// false when that needs the disk.
func (b *Broker) planRetention(t *bundle, now int64, f *finder, p *partition) (ready bool) {
	start, ready := b.newStart(now, f, p)
	if !ready {
		return false
	}
	if start < p.end && p.ord >= 0 {
		if p.oldest, ready = f.timeAt(p, start); !ready {
			return false
		}
	}
	if start > p.start {
		t.add(&logStart{partition: p.id, start: start})
	}
	cutoff := now - b.idWindow(p)
	n := 0
	kept, _ := p.leasedIDs(now)
	for n < len(p.runs()) && p.runs()[n].Last < min(start, kept) && p.runs()[n].LastTime < cutoff {
		n++
	}
	if n > 0 {
		t.add(&idsGone{partition: p.id, below: p.runs()[n-1].Last + 1})
	}
	return true
}

// newStart is where a partition should start at now.
func (b *Broker) newStart(now int64, f *finder, p *partition) (start queend.Offset, ready bool) {
	if p.ord < 0 {
		return p.lowestLetter(), true
	}
	start = p.start
	if p.empty() {
		p.blocked = false
		return start, true
	}
	l := p.q.opts.retention()
	if l.any > 0 {
		if start, ready = f.firstAt(p, now-l.any); !ready {
			return 0, false
		}
	}
	if l.completed == 0 {
		p.blocked = false
		return start, true
	}
	old, ready := f.firstAt(p, now-l.completed)
	if !ready {
		return 0, false
	}
	consumed, ready := b.consumedByAll(f, p)
	if !ready {
		return 0, false
	}
	p.blocked = consumed < old
	return max(start, min(old, consumed)), true
}

// consumedByAll is the offset below which every group that ever popped is
// done; 0 when there is no such group.
func (b *Broker) consumedByAll(f *finder, p *partition) (low queend.Offset, ready bool) {
	low = p.end
	popped := false
	ready = true
	for _, g := range p.q.groups {
		if !g.popped {
			continue
		}
		popped = true
		if r := p.rows.find(g.id); r != nil {
			low = min(low, r.committed+1)
			continue
		}
		committed, ok := b.implied(g, p, f)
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

// lowestLetter is where an internal partition starts: at its lowest dead
// letter that is still there.
func (p *partition) lowestLetter() queend.Offset {
	if p.q.letters.len() == 0 {
		return p.end
	}
	return max(p.q.letters.at(0).at, p.start) // they are filed in the order of their offsets
}
