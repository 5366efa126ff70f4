package broker

import "queend/sched"

// idleUntil is when a partition may go for lack of use (R94), if it stays as
// it is.
func (b *Broker) idleUntil(p *partition) int64 {
	return max(p.created, p.lastTime, p.lastUse) + max(b.cfg.CleanupDays, 1)*Day
}

// cleanUp removes partitions that are empty and were idle for long enough.
func (b *Broker) cleanUp(step []*partition) {
	b.locked(func() {
		t := b.begin()
		for _, p := range step {
			if b.state.partitions.get(p.id) != p {
				continue
			}
			due := b.idleUntil(p)
			if due < t.stamp && p.unused(t.stamp) {
				t.add(&partitionGone{p.id})
				continue
			}
			b.at(max(due, t.stamp+Day), sched.Key{Kind: wheelCleanup, A: uint64(p.id)})
		}
		b.commit(t)
	})
}

// unused reports whether nothing on the partition is worth keeping.
func (p *partition) unused(now int64) bool {
	if !p.empty() || p.letters > 0 {
		return false
	}
	for r := range p.rows.all() {
		if r.live(now) {
			return false
		}
	}
	return true
}
