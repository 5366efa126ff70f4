package retention

import "queend/internal/core/state"

// idleUntil returns when a partition may be removed if it stays unused (R94).
func (svc *Service) idleUntil(p *state.Partition) int64 {
	if svc.Config.CleanupOff || !p.Listed || p.Queue.Name == state.SpoolQueue {
		return state.Never
	}
	return max(p.Created, p.LastPush, p.LastUse) + max(svc.Config.CleanupDays, 1)*state.Day + 1
}

func (svc *Service) mayRemove(p *state.Partition, now int64) bool {
	return isUnused(p, now) && now >= svc.idleUntil(p)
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
