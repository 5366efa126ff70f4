package timer

import (
	"queend/internal/engine"
	"queend/internal/state"
)

// unusedTime is how long a partition of bodies stays after its last one was added, even if no timer
// needs it. Partition numbers are never reused, so a client that schedules and fires one timer after
// another must not get a new partition for each.
const unusedTime = state.Minute

// cleanupStep is how many partitions are examined in one hold of the lock.
const cleanupStep = 1024

// removeUnusedPartitions removes the partitions that hold the body of no timer, at most once in
// unusedTime. The store then frees their space. The caller holds svc.firing.
func (svc *Service) removeUnusedPartitions() {
	var now int64
	svc.engine.LockedFor(engine.TaskTimers, func() { now = svc.engine.Now() })
	if now < svc.cleanupAt {
		return
	}
	svc.cleanupAt = now + unusedTime
	svc.eachBodyPartition(engine.TaskTimers, func(partitions []*state.Partition) {
		rec := svc.engine.Begin()
		for _, p := range partitions {
			if svc.state.TimerBodies[p.ID] == 0 && p.LastPush+unusedTime <= rec.Timestamp {
				rec.Add(&state.PartitionGone{ID: p.ID})
			}
		}
		svc.engine.Commit(rec)
	})
}

// eachBodyPartition calls visit under the lock, with some of the partitions of bodies at a time.
func (svc *Service) eachBodyPartition(job engine.TaskKind, visit func([]*state.Partition)) {
	var q *state.Queue
	svc.engine.LockedFor(job, func() { q = svc.state.Queue(state.DefaultTenant, state.TimersQueue) })
	if q == nil {
		return
	}
	for walk, more := q.Walk(), true; more; {
		svc.engine.LockedFor(job, func() {
			visit(svc.state.Partitions.GetAll(walk.Next(cleanupStep)))
			more = !walk.Done()
		})
	}
}
