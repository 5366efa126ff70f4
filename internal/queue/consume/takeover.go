package consume

import (
	"cmp"
	"maps"
	"slices"

	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// moveStep is how many cursors MoveLeases examines in one hold of the lock.
const moveStep = 1024

// MoveLeases extends every lease that is live at the time after by the given microseconds. A new leader calls
// it before it serves requests, because its clock cannot tell how much of these leases is left (CL15).
func (svc *Service) MoveLeases(after, microseconds int64) {
	var all []delivery.GroupPartition
	svc.engine.LockedFor(engine.TaskReplica, func() {
		svc.leasesMoved = svc.state.LastTimestamp
		seen := 0
		for _, held := range svc.delivery.Leases() {
			all = append(all, held...)
			if seen++; seen%moveStep == 0 {
				svc.engine.Unlocked(func() {})
			}
		}
	})
	// In order, so that a simulation writes the same records in every run.
	slices.SortFunc(all, func(a, b delivery.GroupPartition) int {
		return cmp.Or(cmp.Compare(a.Partition.ID, b.Partition.ID), cmp.Compare(a.Group.ID, b.Group.ID))
	})
	for step := range slices.Chunk(slices.Compact(all), moveStep) {
		svc.engine.LockedFor(engine.TaskReplica, func() {
			rec := svc.engine.Begin()
			for _, at := range step {
				if cur := at.Partition.Cursors.Find(at.Group.ID); cur.Leased(after) {
					next := cur.Clone()
					next.Inflight.LeaseUntil += microseconds
					rec.Add(&state.CursorSet{Partition: at.Partition.ID, Cursor: *next})
				}
			}
			svc.engine.Commit(rec)
		})
	}
	svc.engine.LockedFor(engine.TaskReplica, func() {
		for _, id := range slices.Sorted(maps.Keys(svc.state.Groups)) {
			if g := svc.state.Groups[id]; g != nil {
				svc.delivery.RewriteJobs(g, func(job *state.JobState) {
					if job.Leased(after) {
						job.Until += microseconds
					}
				})
			}
		}
	})
}
