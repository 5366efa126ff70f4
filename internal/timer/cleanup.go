package timer

import "queend/internal/state"

// unusedTime is how long a partition of bodies stays after its last one was added, even if no timer
// needs it. Partition numbers are never reused, so a client that schedules and fires one timer after
// another must not get a new partition for each.
const unusedTime = state.Minute

// cleanupStep is how many partitions are examined in one hold of the lock.
const cleanupStep = 1024

// removeUnusedPartitions removes the partitions that hold the body of no timer, at most once in
// unusedTime. The store then frees their space. The caller holds svc.firing.
func (svc *Service) removeUnusedPartitions() {
	var q *state.Queue
	svc.Locked(func() {
		if now := svc.Now(); now >= svc.cleanupAt {
			q, svc.cleanupAt = svc.State.Queue(state.DefaultTenant, state.TimersQueue), now+unusedTime
		}
	})
	for from, more := 0, q != nil; more; from += cleanupStep {
		svc.Locked(func() {
			rec := svc.Begin()
			for _, p := range svc.State.PartitionsAt(q, from, from+cleanupStep) {
				if svc.State.TimerBodies[p.ID] == 0 && p.LastPush+unusedTime <= rec.Timestamp {
					rec.Add(&state.PartitionGone{ID: p.ID})
				}
			}
			svc.Commit(rec)
			more = from+cleanupStep < len(q.Order)
		})
	}
}
