package consume

import (
	"context"
	"slices"

	"queend"
	"queend/internal/core/engine"
	"queend/internal/core/state"
)

// Extend makes a lease last at least seconds (minimum 1) from now on each of its partitions (R16), or
// on those among only unless that is nil. It returns them and the earliest end in microseconds, or
// zeros if the lease is unknown, expired or another tenant's.
func (svc *Service) Extend(ctx context.Context, tenant queend.ID, lease string, seconds int64, only []queend.ID) (renewed []queend.ID, earliest int64, err error) {
	seconds = min(max(seconds, 1), maxLeaseSeconds)
	var lsn queend.LSN
	svc.Locked(func() {
		rec := svc.Begin()
		svc.eachLive(rec.Timestamp, tenant, lease, func(p *state.Partition, cur *state.Cursor) {
			if only != nil && !slices.Contains(only, p.UUID) {
				return
			}
			until := max(cur.Inflight.LeaseUntil, rec.Timestamp+seconds*state.Second)
			if until != cur.Inflight.LeaseUntil {
				next := cur.Clone()
				next.Inflight.LeaseUntil = until
				rec.Add(&state.CursorSet{Partition: p.ID, Cursor: *next})
			}
			if renewed == nil || until < earliest {
				earliest = until
			}
			renewed = append(renewed, p.UUID)
		})
		lsn = svc.CommitWithTime(rec)
	})
	return renewed, earliest, svc.awaitLease(ctx, lsn, earliest)
}

// awaitLease is Await for a record that has extended leases, of which the first ends at earliest (CL16).
func (svc *Service) awaitLease(ctx context.Context, lsn queend.LSN, earliest int64) error {
	err := svc.Await(ctx, lsn)
	if err == nil && svc.Outlasted(earliest) {
		return engine.ErrLeaseOutlasted
	}
	return err
}

// Release ends a lease early, and returns the number of its partitions. As after a retry, the
// unacked messages are redelivered without charging the retry budget (A6).
func (svc *Service) Release(ctx context.Context, tenant queend.ID, lease string) (released int, err error) {
	var lsn queend.LSN
	svc.Locked(func() {
		rec := svc.Begin()
		svc.eachLive(rec.Timestamp, tenant, lease, func(p *state.Partition, cur *state.Cursor) {
			next := cur.Clone()
			next.Inflight.Release()
			if o := &p.Queue.Options; o.MaxDeliveries == 0 { // only a limit makes a release a loss (A3)
				next.Inflight.Uncount(o)
			}
			next.Normalize()
			rec.Add(&state.CursorSet{Partition: p.ID, Cursor: *next})
			released++
		})
		lsn = svc.CommitWithTime(rec)
	})
	return released, svc.Await(ctx, lsn)
}

// LeasedQueues returns the queue of each partition on which a lease is live.
func (svc *Service) LeasedQueues(tenant queend.ID, lease string) (names []string) {
	svc.Locked(func() {
		svc.eachLive(svc.Now(), tenant, lease, func(p *state.Partition, _ *state.Cursor) { names = append(names, p.Queue.Name) })
	})
	return names
}

// eachLive calls do for each cursor on which the lease is live.
func (svc *Service) eachLive(now int64, tenant queend.ID, lease string, do func(*state.Partition, *state.Cursor)) {
	id, err := queend.ParseID(lease)
	if err != nil || id.IsZero() {
		return
	}
	for _, ref := range svc.delivery.LeasedBy(id) {
		if ref.Partition.Queue.Tenant != tenant {
			continue
		}
		if cur := ref.Partition.Cursors.Find(ref.Group.ID); cur.Leased(now) && cur.Inflight.Lease == id {
			do(ref.Partition, cur)
		}
	}
}

// GiveBack undoes a pop whose response could not be written (R11). No worker has the messages, so
// they should neither wait for the lease to expire nor count as delivered. Cursors that no longer
// hold the lease are skipped, and an autoAck pop cannot be undone (R7). GiveBack does not wait for
// its record to be durable.
func (svc *Service) GiveBack(_ context.Context, res *PopResult) {
	if res.LeaseID.IsZero() {
		return
	}
	svc.Locked(func() {
		rec := svc.Begin()
		for i := range res.giveBack {
			c := &res.giveBack[i]
			if svc.State.Partitions.Get(c.partition.ID) != c.partition || svc.State.Groups[c.group.ID] != c.group {
				continue
			}
			cur := c.partition.Cursors.Find(c.group.ID)
			if cur.InflightOrZero().Lease != res.LeaseID {
				continue
			}
			if res.attemptEnd != 0 && res.attemptEnd != cur.Inflight.LeaseUntil {
				continue // a repetition has renewed the lease, and its worker has the messages
			}
			svc.delivery.Refund(c.partition, c.group, c.messages, cur.Inflight.Claimed)
			rec.Add(&state.CursorSet{Partition: c.partition.ID, Cursor: *unclaimed(cur, c.before)})
		}
		svc.Commit(rec)
	})
}

// unclaimed returns the cursor as it was before a claim, keeping the effects of later acks.
func unclaimed(cur, before *state.Cursor) *state.Cursor {
	next := cur.Clone()
	next.LastDelivery, *next.Inflight = 0, *before.InflightOrZero()
	if before != nil {
		next.LastDelivery = before.LastDelivery
	}
	next.Inflight.Retry, next.Inflight.RetryFor = cur.Inflight.Retry, cur.Inflight.RetryFor
	next.Inflight.Errors, next.Inflight.Marks = cur.Inflight.Errors, cur.Marks().WithReceived(before.Marks().ReceivedFrom(0))
	next.Normalize()
	return next
}
