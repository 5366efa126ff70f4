package broker

import (
	"context"

	"queend"
)

// Extend renews every live row that holds a lease, by its text as the client
// sent it (R16): each then ends seconds from now, or later if it did already.
// seconds below 1 counts as 1. It returns how many rows are live and the
// earliest of their ends, in microseconds; 0 and 0 for a lease that is
// unknown, over or another tenant's. Errors are those of the write.
func (svc *consumeService) Extend(ctx context.Context, tenant queend.ID, lease string, seconds int64) (renewed int, earliest int64, err error) {
	seconds = min(max(seconds, 1), maxLeaseSeconds)
	var lsn queend.LSN
	svc.locked(func() {
		rec := svc.begin()
		svc.eachLive(rec.timestamp, tenant, lease, func(p *partition, cur *cursor) {
			until := max(cur.inflight.leaseUntil, rec.timestamp+seconds*Second)
			if until != cur.inflight.leaseUntil {
				next := cur.clone()
				next.inflight.leaseUntil = until
				rec.add(&cursorSet{partition: p.id, cursor: *next})
			}
			if renewed == 0 || until < earliest {
				earliest = until
			}
			renewed++
		})
		lsn = svc.commit(rec)
	})
	return renewed, earliest, svc.await(ctx, lsn)
}

// Release gives every live row of a lease back at once, as a retry does: no
// charge, redelivery from above the cursor (A6). It returns how many rows
// there were.
func (svc *consumeService) Release(ctx context.Context, tenant queend.ID, lease string) (released int, err error) {
	var lsn queend.LSN
	svc.locked(func() {
		rec := svc.begin()
		svc.eachLive(rec.timestamp, tenant, lease, func(p *partition, cur *cursor) {
			next := cur.clone()
			next.inflight.release()
			next.normalize()
			rec.add(&cursorSet{partition: p.id, cursor: *next})
			released++
		})
		lsn = svc.commit(rec)
	})
	return released, svc.await(ctx, lsn)
}

// eachLive calls do for the rows that hold the lease and are live at now.
func (svc *consumeService) eachLive(now int64, tenant queend.ID, lease string, do func(*partition, *cursor)) {
	id, err := queend.ParseID(lease)
	if err != nil || id.IsZero() {
		return
	}
	for _, ref := range svc.delivery.leasedBy(id) {
		if ref.partition.queue.tenant != tenant {
			continue
		}
		if cur := ref.partition.cursors.find(ref.group.id); cur.leased(now) && cur.inflight.lease == id {
			do(ref.partition, cur)
		}
	}
}

// GiveBack undoes the claims of a pop whose answer could not be written
// (R11): its rows stand as before, attempts included, where the lease is
// still the claim's. It is for pops with a lease; what autoAck delivered is
// lost (R7). Nobody waits for the record, which is as durable as the next.
func (svc *consumeService) GiveBack(_ context.Context, res *PopResult) {
	if res.LeaseID.IsZero() {
		return
	}
	svc.locked(func() {
		rec := svc.begin()
		for i := range res.giveBack {
			c := &res.giveBack[i]
			if svc.state.partitions.get(c.p.id) != c.p || svc.state.groups[c.g.id] != c.g {
				continue
			}
			cur := c.p.cursors.find(c.g.id)
			if cur == nil || cur.inflight == nil || cur.inflight.lease != res.LeaseID {
				continue
			}
			rec.add(&cursorSet{partition: c.p.id, cursor: *unclaimed(cur, c.before)})
		}
		svc.commit(rec)
	})
}

// unclaimed is the row before a claim, but for what acks have done since
// under its lease.
func unclaimed(cur, before *cursor) *cursor {
	next := cur.clone()
	next.lastDelivery, next.inflight = 0, &inflight{}
	if before != nil {
		next.lastDelivery = before.lastDelivery
		if before.inflight != nil {
			*next.inflight = *before.inflight
		}
	}
	next.inflight.retry = 0
	if cur.inflight != nil {
		next.inflight.retry = cur.inflight.retry
	}
	next.normalize()
	return next
}
