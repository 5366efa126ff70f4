package consume

import (
	"context"

	"queend"
	"queend/internal/state"
)

// Extend renews every live row that holds a lease, by its text as the client
// sent it (R16): each then ends seconds from now, or later if it did already.
// seconds below 1 counts as 1. It returns how many rows are live and the
// earliest of their ends, in microseconds; 0 and 0 for a lease that is
// unknown, over or another tenant's. Errors are those of the write.
func (svc *Service) Extend(ctx context.Context, tenant queend.ID, lease string, seconds int64) (renewed int, earliest int64, err error) {
	seconds = min(max(seconds, 1), maxLeaseSeconds)
	var lsn queend.LSN
	svc.Locked(func() {
		rec := svc.Begin()
		svc.eachLive(rec.Timestamp, tenant, lease, func(p *state.Partition, cur *state.Cursor) {
			until := max(cur.Inflight.LeaseUntil, rec.Timestamp+seconds*state.Second)
			if until != cur.Inflight.LeaseUntil {
				next := cur.Clone()
				next.Inflight.LeaseUntil = until
				rec.Add(&state.CursorSet{Partition: p.ID, Cursor: *next})
			}
			if renewed == 0 || until < earliest {
				earliest = until
			}
			renewed++
		})
		lsn = svc.Commit(rec)
	})
	return renewed, earliest, svc.Await(ctx, lsn)
}

// Release gives every live row of a lease back at once, as a retry does: no
// charge, redelivery from above the cursor (A6). It returns how many rows
// there were.
func (svc *Service) Release(ctx context.Context, tenant queend.ID, lease string) (released int, err error) {
	var lsn queend.LSN
	svc.Locked(func() {
		rec := svc.Begin()
		svc.eachLive(rec.Timestamp, tenant, lease, func(p *state.Partition, cur *state.Cursor) {
			next := cur.Clone()
			next.Inflight.Release()
			next.Normalize()
			rec.Add(&state.CursorSet{Partition: p.ID, Cursor: *next})
			released++
		})
		lsn = svc.Commit(rec)
	})
	return released, svc.Await(ctx, lsn)
}

// eachLive calls do for the rows that hold the lease and are live at now.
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

// GiveBack undoes the claims of a pop whose answer could not be written
// (R11): its rows stand as before, attempts included, where the lease is
// still the claim's. It is for pops with a lease; what autoAck delivered is
// lost (R7). Nobody waits for the record, which is as durable as the next.
func (svc *Service) GiveBack(_ context.Context, res *PopResult) {
	if res.LeaseID.IsZero() {
		return
	}
	svc.Locked(func() {
		rec := svc.Begin()
		for i := range res.giveBack {
			c := &res.giveBack[i]
			if svc.State.Partitions.Get(c.p.ID) != c.p || svc.State.Groups[c.g.ID] != c.g {
				continue
			}
			cur := c.p.Cursors.Find(c.g.ID)
			if cur == nil || cur.Inflight == nil || cur.Inflight.Lease != res.LeaseID {
				continue
			}
			rec.Add(&state.CursorSet{Partition: c.p.ID, Cursor: *unclaimed(cur, c.before)})
		}
		svc.Commit(rec)
	})
}

// unclaimed is the row before a claim, but for what acks have done since
// under its lease.
func unclaimed(cur, before *state.Cursor) *state.Cursor {
	next := cur.Clone()
	next.LastDelivery, next.Inflight = 0, &state.Inflight{}
	if before != nil {
		next.LastDelivery = before.LastDelivery
		if before.Inflight != nil {
			*next.Inflight = *before.Inflight
		}
	}
	next.Inflight.Retry = 0
	if cur.Inflight != nil {
		next.Inflight.Retry = cur.Inflight.Retry
	}
	next.Normalize()
	return next
}
