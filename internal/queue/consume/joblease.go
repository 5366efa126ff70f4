package consume

import (
	"slices"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// jobLease is the leaseKind of a cursor that delivers jobs.
type jobLease struct{}

// extend extends all jobs of the part, or those that are named by their handles.
func (jobLease) extend(rec *state.Record, part leasePart, x *extension) {
	p := part.Partition
	edit := state.EditJobs(p, part.Group, part.cursor)
	extend := func(span state.JobSpan) {
		if until := x.extended(span.Until, part.limit, rec.Timestamp); until != span.Until {
			span.Until = until
			edit.Put(span)
		}
	}
	all := x.covers(p)
	if all {
		for span := range delivery.LeasedJobs(part.GroupPartition, part.lease, rec.Timestamp) {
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
		job := part.cursor.Job(off)
		if !job.Holds(part.lease, rec.Timestamp) {
			continue
		}
		x.renewed = append(x.renewed, handle)
		if !all {
			extend(state.JobSpan{First: off, Last: off, JobState: job})
		}
	}
	edit.AddTo(rec)
}

func (jobLease) release(rec *state.Record, part leasePart, d *delivery.Dispatcher) (released int) {
	edit := state.EditJobs(part.Partition, part.Group, part.cursor)
	for span := range delivery.LeasedJobs(part.GroupPartition, part.lease, rec.Timestamp) {
		next := *span
		next.Until = rec.Timestamp
		if o := &part.Partition.Queue.Options; o.MaxDeliveries == 0 { // only a limit makes a release a loss (A3)
			next.Uncount(o)
		}
		edit.Put(next)
		released += int(span.Len())
	}
	d.NoteCutShort(part.lease, rec.Timestamp)
	edit.AddTo(rec)
	return released
}

// fail fails up to timeoutStep jobs.
func (jobLease) fail(a *ackPlan, target *ackTarget, lease queend.ID, from queend.Offset) queend.Offset {
	x, left := &jobAck{ackPlan: a, target: target}, timeoutStep
	for span := range delivery.LeasedJobs(target.GroupPartition, lease, a.rec.Timestamp) {
		for at := max(span.First, from); at <= span.Last; at++ {
			if left == 0 {
				return at
			}
			left--
			v := &verdict{at: at, signal: Failed, text: timedOut, delay: -1}
			result := x.settle(v)
			x.keepEnd(v, &AckItem{Error: timedOut}, &result)
			target.count(Failed, &result)
		}
	}
	return queend.NoOffset
}

func (jobLease) partitionID(p *state.Partition, off queend.Offset, txnID string) queend.ID {
	return p.JobHandle(off, []byte(txnID))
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
