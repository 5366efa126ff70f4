package delivery

import (
	"math"

	"queend"
	"queend/internal/state"
)

// rewriteStep is how many spans RewriteJobs examines in one hold of the lock.
const rewriteStep = 1024

// RewriteJobs lets change edit the state of each open job of a group, and commits what it has changed. The caller holds
// the lock, which is released between the steps.
func (d *Dispatcher) RewriteJobs(g *state.Group, change func(*state.JobState)) {
	var from queend.Offset
	for parts := WithOpenJobs(g); len(parts) > 0; {
		rec := d.engine.Begin()
		for left := rewriteStep; left > 0 && len(parts) > 0; {
			from, left = rewriteSome(rec, GroupPartition{parts[0], g}, from, left, change)
			if left > 0 {
				parts, from = parts[1:], 0
			}
		}
		d.engine.Commit(rec)
		d.engine.Unlocked(func() {})
	}
}

// rewriteSome examines up to a number of spans from an offset on. It returns where it has stopped, and what is left
// of that number.
func rewriteSome(
	rec *state.Record, at GroupPartition, from queend.Offset, left int, change func(*state.JobState),
) (queend.Offset, int) {
	cur := at.Partition.Cursors.Find(at.Group.ID)
	if cur == nil {
		return from, left
	}
	edit := state.EditJobs(at.Partition, at.Group, cur)
	for span := range cur.Jobs().Overlapping(from, math.MaxInt64) {
		next := *span
		change(&next.JobState)
		if next != *span {
			edit.Put(next)
		}
		from, left = span.Last+1, left-1
		if left == 0 {
			break
		}
	}
	edit.AddTo(rec)
	return from, left
}
