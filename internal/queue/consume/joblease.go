package consume

import (
	"slices"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// extendJobs extends a lease on its jobs in one partition, or on those that are named by their handles.
func (x *extension) extendJobs(rec *state.Record, at delivery.GroupPartition, lease queend.ID) {
	p := at.Partition
	cur := p.Cursors.Find(at.Group.ID)
	edit := state.EditJobs(p, at.Group, cur)
	extend := func(span state.JobSpan) {
		if until := x.extended(span.Until, jobLimit(p.Queue, &span.JobState), rec.Timestamp); until != span.Until {
			span.Until = until
			edit.Put(span)
		}
	}
	all := x.covers(p)
	if all {
		for span := range delivery.LeasedJobs(at, lease, rec.Timestamp) {
			if rec.Timestamp >= jobLimit(p.Queue, &span.JobState) {
				return // all jobs of a lease have the same limit
			}
			extend(*span)
			if x.only == nil {
				x.renewed = append(x.renewed, slices.Repeat([]queend.ID{p.UUID}, int(span.Len()))...)
			}
		}
	}
	if x.only[p.UUID] {
		x.renewed = append(x.renewed, p.UUID)
	}
	for off, handle := range x.handles[p.ID] {
		job := cur.Job(off)
		if !job.Holds(lease, rec.Timestamp) || rec.Timestamp >= jobLimit(p.Queue, &job) {
			continue
		}
		x.renewed = append(x.renewed, handle)
		if !all {
			extend(state.JobSpan{First: off, Last: off, JobState: job})
		}
	}
	edit.AddTo(rec)
}

// releaseJobs lets a lease end now on its jobs in one partition, and returns their number.
func (svc *Service) releaseJobs(rec *state.Record, at delivery.GroupPartition, lease queend.ID) (released int) {
	edit := state.EditJobs(at.Partition, at.Group, at.Partition.Cursors.Find(at.Group.ID))
	for span := range delivery.LeasedJobs(at, lease, rec.Timestamp) {
		next := *span
		next.Until = rec.Timestamp
		if o := &at.Partition.Queue.Options; o.MaxDeliveries == 0 { // only a limit makes a release a loss (A3)
			next.Uncount(o)
		}
		edit.Put(next)
		released += int(span.Len())
	}
	svc.delivery.NoteCutShort(lease, rec.Timestamp)
	edit.AddTo(rec)
	return released
}

// giveBackJobs restores the claimed jobs that still have the lease.
func (svc *Service) giveBackJobs(rec *state.Record, c *claimed, lease queend.ID) {
	cur := c.partition.Cursors.Find(c.group.ID)
	if cur.Jobs() == nil {
		return
	}
	edit := state.EditJobs(c.partition, c.group, cur)
	restored, claimedAt := 0, int64(0)
	for _, one := range c.jobs {
		switch job := cur.Job(one.offset); {
		case !job.Unacked || job.Lease != lease:
		case one.offset < c.partition.Start: // it waits for its expiry, which counts it as removed
		default:
			before := *one.before
			before.Size = job.Size
			edit.Set(one.offset, before)
			restored, claimedAt = restored+1, job.Claimed
		}
	}
	svc.delivery.Refund(c.partition, c.group, restored, claimedAt)
	edit.AddTo(rec)
}
