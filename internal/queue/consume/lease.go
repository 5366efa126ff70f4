package consume

import (
	"cmp"
	"context"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
)

// Renewal is the result of Extend. It is zero if the lease is unknown, expired or another tenant's.
type Renewal struct {
	Renewed   []queend.ID // an id for each partition and job
	Earliest  int64       // the first end among them, in microseconds
	Cancelled []CancelledJob
}

// Extend makes a lease last at least seconds (minimum 1) from now on each of its partitions and jobs (R16), or
// on those among only unless that is nil.
func (svc *Service) Extend(
	ctx context.Context, tenant queend.ID, lease string, seconds int64, only []queend.ID,
) (Renewal, error) {
	var cancelled []CancelledJob
	x, id := newExtension(seconds, only), parseLease(lease)
	var lsn queend.LSN
	svc.engine.Locked(func() {
		rec := svc.engine.Begin()
		for part := range svc.liveParts(rec.Timestamp, tenant, id) {
			if rec.Timestamp < part.limit {
				part.kind.extend(rec, part, x)
			}
			cancelled = svc.appendCancelled(cancelled, part)
		}
		lsn = svc.engine.CommitWithTime(rec)
	})
	return Renewal{x.renewed, x.earliest, cancelled}, svc.awaitLease(ctx, lsn, x.earliest)
}

// parseLease returns the zero id, which no lease has, for a malformed text.
func parseLease(text string) queend.ID {
	if id, err := queend.ParseID(text); err == nil {
		return id
	}
	return queend.ID{}
}

// extension is an Extend in progress.
type extension struct {
	length  int64
	only    map[queend.ID]bool                                 // nil: all
	handles map[queend.PartitionID]map[queend.Offset]queend.ID // those of them that name jobs

	renewed  []queend.ID
	earliest int64
}

func newExtension(seconds int64, only []queend.ID) *extension {
	x := &extension{length: min(max(seconds, 1), maxLeaseSeconds) * state.Second}
	if only != nil {
		x.only, x.handles = map[queend.ID]bool{}, map[queend.PartitionID]map[queend.Offset]queend.ID{}
	}
	for _, id := range only {
		x.only[id] = true
		if job, is := state.SplitHandle(id); is {
			if x.handles[job.Partition] == nil {
				x.handles[job.Partition] = map[queend.Offset]queend.ID{}
			}
			x.handles[job.Partition][job.Offset] = id
		}
	}
	return x
}

func (x *extension) covers(p *state.Partition) bool { return x.only == nil || x.only[p.UUID] }

// extended returns the new end of a lease.
func (x *extension) extended(until, limit, now int64) int64 {
	until = max(until, now+x.length)
	x.earliest = min(cmp.Or(x.earliest, state.Never), until, limit)
	return outlast(until, limit)
}

// awaitLease is Await for a record that has extended leases, of which the first ends at earliest (CL16).
func (svc *Service) awaitLease(ctx context.Context, lsn queend.LSN, earliest int64) error {
	err := svc.engine.Await(ctx, lsn)
	if err == nil && svc.engine.Outlasted(earliest) {
		return engine.ErrLeaseOutlasted
	}
	return err
}

// Release ends a lease early, and returns the number of its partitions and jobs. As after a retry, the
// unacked messages are redelivered without charging the retry budget (A6).
func (svc *Service) Release(ctx context.Context, tenant queend.ID, lease string) (released int, err error) {
	var lsn queend.LSN
	svc.engine.Locked(func() {
		rec := svc.engine.Begin()
		for part := range svc.liveParts(rec.Timestamp, tenant, parseLease(lease)) {
			released += part.kind.release(rec, part, svc.delivery)
		}
		lsn = svc.engine.CommitWithTime(rec)
	})
	return released, svc.engine.Await(ctx, lsn)
}

// LeasedQueues returns the queue of each partition on which a lease is live.
func (svc *Service) LeasedQueues(tenant queend.ID, lease string) (names []string) {
	svc.engine.Locked(func() {
		for part := range svc.liveParts(svc.engine.Now(), tenant, parseLease(lease)) {
			names = append(names, part.Partition.Queue.Name)
		}
	})
	return names
}

// GiveBack undoes a pop whose response could not be written (R11). No worker has the messages, so
// they should neither wait for the lease to expire nor count as delivered. Cursors that no longer
// hold the lease are skipped, and an autoAck pop cannot be undone (R7). GiveBack does not wait for
// its record to be durable.
func (svc *Service) GiveBack(_ context.Context, res *PopResult) {
	if res.LeaseID.IsZero() {
		return
	}
	svc.engine.Locked(func() {
		rec := svc.engine.Begin()
		for i := range res.giveBack {
			c := &res.giveBack[i]
			if svc.state.Partitions.Get(c.partition.ID) != c.partition || svc.state.Groups[c.group.ID] != c.group {
				continue
			}
			if c.jobs != nil {
				svc.giveBackJobs(rec, c, res.LeaseID)
			} else {
				svc.giveBackPartition(rec, c, res)
			}
		}
		svc.engine.Commit(rec)
	})
}

// giveBackPartition restores an ordered cursor if it still has the lease of a pop.
func (svc *Service) giveBackPartition(rec *state.Record, c *claimed, res *PopResult) {
	cur := c.partition.Cursors.Find(c.group.ID)
	if cur.InflightOrZero().Lease != res.LeaseID {
		return
	}
	if res.attemptEnd != 0 && res.attemptEnd != cur.Inflight.LeaseUntil {
		return // a repetition has renewed the lease, and its worker has the messages
	}
	svc.delivery.Refund(c.partition, c.group, c.messages, cur.Inflight.Claimed)
	rec.Add(&state.CursorSet{Partition: c.partition.ID, Cursor: *unclaimed(cur, c.before)})
}

// unclaimed returns the cursor as it was before a claim, keeping the effects of later acks.
func unclaimed(cur, before *state.Cursor) *state.Cursor {
	next := cur.Clone()
	next.LastDelivery, *next.Inflight = 0, *before.InflightOrZero()
	if before != nil {
		next.LastDelivery = before.LastDelivery
	}
	next.Inflight.Retry, next.Inflight.RetryFor = cur.Inflight.Retry, cur.Inflight.RetryFor
	next.Inflight.Failures = cur.Inflight.Failures
	next.Inflight.Errors, next.Inflight.Marks = cur.Inflight.Errors, cur.Marks().WithReceived(before.Marks().ReceivedFrom(0))
	next.Normalize()
	return next
}
