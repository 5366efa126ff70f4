package broker

import "queend/sched"

// idleUntil is when a partition may go for lack of use (R94), if it stays as
// it is.
func (b *Broker) idleUntil(p *partition) int64 {
	return max(p.created, p.lastPush, p.lastUse) + max(b.cfg.CleanupDays, 1)*Day
}

// cleanUp removes partitions that are empty and were idle for long enough.
func (b *Broker) cleanUp(step []*partition) {
	b.locked(func() {
		rec := b.begin()
		for _, p := range step {
			if b.state.partitions.get(p.id) != p {
				continue
			}
			due := b.idleUntil(p)
			if due < rec.timestamp && isUnused(p, rec.timestamp) {
				rec.add(&partitionGone{p.id})
				continue
			}
			b.schedule(max(due, rec.timestamp+Day), sched.Key{Kind: b.retention.cleanupTimer, A: uint64(p.id)})
		}
		b.commit(rec)
	})
}

// isUnused reports whether nothing on the partition is worth keeping.
func isUnused(p *partition, now int64) bool {
	if !p.empty() || p.deadLetters > 0 {
		return false
	}
	for cur := range p.cursors.all() {
		if cur.leased(now) {
			return false
		}
	}
	return true
}
