package broker

import "queend/sched"

// idleUntil is when a partition may go for lack of use (R94), if it stays as
// it is.
func (svc *retentionService) idleUntil(p *partition) int64 {
	return max(p.created, p.lastPush, p.lastUse) + max(svc.cfg.CleanupDays, 1)*Day
}

// cleanUp removes partitions that are empty and were idle for long enough.
func (svc *retentionService) cleanUp(step []*partition) {
	svc.locked(func() {
		rec := svc.begin()
		for _, p := range step {
			if svc.state.partitions.get(p.id) != p {
				continue
			}
			due := svc.idleUntil(p)
			if due < rec.timestamp && isUnused(p, rec.timestamp) {
				rec.add(&partitionGone{p.id})
				continue
			}
			svc.schedule(max(due, rec.timestamp+Day), sched.Key{Kind: svc.cleanupTimer, A: uint64(p.id)})
		}
		svc.commit(rec)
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
