package consume

import (
	"iter"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// leasePart is what a live lease holds in one partition. Only its first two fields outlast a hold of the lock.
type leasePart struct {
	delivery.GroupPartition
	lease  queend.ID
	cursor *state.Cursor
	limit  int64 // by maxRunSeconds, or state.Never (A21)
	kind   leaseKind
}

// leaseKind is what differs between the lease on an ordered batch (batchLease) and that on jobs (jobLease).
type leaseKind interface {
	// extend plans an extension of a part that has not reached its limit.
	extend(rec *state.Record, part leasePart, x *extension)
	// release plans the end of a part, and returns how many partitions or jobs that frees.
	release(rec *state.Record, part leasePart, d *delivery.Dispatcher) int
	// fail plans the timeout of a part from an offset on. It returns where to go on, or NoOffset.
	fail(a *ackPlan, target *ackTarget, lease queend.ID, from queend.Offset) queend.Offset
	// partitionID returns the partition of a message as its pop has named it.
	partitionID(p *state.Partition, off queend.Offset, txnID string) queend.ID
}

// findPart returns the part of a lease in a partition. One that is not live has no kind and no limit. The visibility
// timeout of a receive has no limit either, because clients of SQS use it as a retry delay.
func findPart(at delivery.GroupPartition, lease queend.ID, now int64) (part leasePart, live bool) {
	q, cur := at.Partition.Queue, at.Partition.Cursors.Find(at.Group.ID)
	part = leasePart{GroupPartition: at, lease: lease, cursor: cur, limit: state.Never}
	if cur.Leased(now) && cur.Inflight.Lease == lease {
		part.kind = batchLease{}
		if received := cur.Marks().ReceivedFrom(0); len(received) == 0 || received[0].Early == state.Never {
			part.limit = runLimit(q, cur.Inflight.Claimed)
		}
		return part, true
	}
	for span := range delivery.LeasedJobs(at, lease, now) { // all jobs of a lease have the same limit
		part.kind = jobLease{}
		if !span.Received {
			part.limit = runLimit(q, span.Claimed)
		}
		return part, true
	}
	return part, false
}

// liveParts yields the live parts of a tenant's lease.
func (svc *Service) liveParts(now int64, tenant, lease queend.ID) iter.Seq[leasePart] {
	return func(yield func(leasePart) bool) {
		for _, at := range svc.delivery.LeasedBy(lease) {
			part, live := findPart(at, lease, now)
			if live && at.Partition.Queue.Tenant == tenant && !yield(part) {
				return
			}
		}
	}
}

// batchLease is the leaseKind of an ordered cursor.
type batchLease struct{}

func (batchLease) extend(rec *state.Record, part leasePart, x *extension) {
	p, cur := part.Partition, part.cursor
	if !x.covers(p) {
		return
	}
	if until := x.extended(cur.Inflight.LeaseUntil, part.limit, rec.Timestamp); until != cur.Inflight.LeaseUntil {
		next := cur.Clone()
		next.Inflight.LeaseUntil = until
		rec.AddCursor(p.ID, next)
	}
	x.renewed = append(x.renewed, p.UUID)
}

func (batchLease) release(rec *state.Record, part leasePart, _ *delivery.Dispatcher) int {
	next := part.cursor.Clone()
	next.Inflight.Release()
	if o := &part.Partition.Queue.Options; o.MaxDeliveries == 0 { // only a limit makes a release a loss (A3)
		next.Inflight.Uncount(o)
	}
	next.Normalize()
	rec.AddCursor(part.Partition.ID, next)
	return 1
}

// fail fails the message that the worker is at. The others are delivered again without a charge.
func (batchLease) fail(a *ackPlan, target *ackTarget, _ queend.ID, _ queend.Offset) queend.Offset {
	cur := target.cursor
	at := cur.Marks().Next(max(cur.Committed+1, cur.Inflight.AttemptStart, target.delivered()))
	if at <= cur.Inflight.BatchEnd {
		item := &AckItem{Signal: Failed, Error: timedOut, DelayMS: -1}
		a.ackTogether(target, true, []ackEntry{{item: item, ownsLease: true, at: &at}})
	}
	return queend.NoOffset
}

func (batchLease) partitionID(p *state.Partition, _ queend.Offset, _ string) queend.ID { return p.UUID }
