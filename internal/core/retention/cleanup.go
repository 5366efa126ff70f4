package retention

import (
	"queend"
	"queend/internal/core/engine"
	"queend/internal/core/state"
	"queend/sched"
)

// idleUntil returns when a partition may be removed if it stays unused (R94).
func (svc *Service) idleUntil(p *state.Partition) int64 {
	return max(p.Created, p.LastPush, p.LastUse) + max(svc.Config.CleanupDays, 1)*state.Day
}

// cleanUp removes the partitions that are empty and have been idle for long enough.
func (svc *Service) cleanUp(step []queend.PartitionID) {
	svc.LockedFor(engine.JobRetention, func() {
		rec := svc.Begin()
		for _, p := range svc.State.Partitions.AppendAll(nil, step) {
			due := svc.idleUntil(p)
			if svc.Plans() && due < rec.Timestamp && isUnused(p, rec.Timestamp) {
				rec.Add(&state.PartitionGone{ID: p.ID})
				continue
			}
			svc.Schedule(max(due, rec.Timestamp+state.Day), sched.Key{Kind: svc.cleanupTimer, A: uint64(p.ID)})
		}
		svc.Commit(rec)
	})
}

// isUnused reports whether a partition has no messages, dead letters or live leases.
func isUnused(p *state.Partition, now int64) bool {
	if !p.Empty() || p.DeadLetters > 0 {
		return false
	}
	for cur := range p.Cursors.All() {
		if cur.Leased(now) || cur.Jobs() != nil {
			return false
		}
	}
	return true
}
