package inspect

import (
	"cmp"
	"context"
	"fmt"

	"queend"
	"queend/internal/core/delivery"
	"queend/internal/core/engine"
	"queend/internal/core/state"
)

// WorkQuery selects a page of leases or workers.
type WorkQuery struct {
	Tenant       queend.ID
	Queue, Group *string // nil: any
	After        string  // nextAfter of the previous page, or ""
	Limit        int

	scope queend.Scope // the scope of the request's context
}

func (q *WorkQuery) covers(g *state.Group) bool {
	return g.Queue.Tenant == q.Tenant && (q.Queue == nil || *q.Queue == g.Queue.Name) && (q.Group == nil || *q.Group == g.Name) &&
		q.scope.Allows(g.Queue.Name)
}

// checkFilters refuses a filter that names nothing. An empty list would hide a misspelled name.
func (svc *Service) checkFilters(ctx context.Context, q *WorkQuery) (err error) {
	switch {
	case q.Queue != nil && q.Group != nil:
		_, err = svc.groupNamed(q.Tenant, *q.Queue, *q.Group)
	case q.Queue != nil:
		if _, missing := svc.scanner.QueueNamed(q.Tenant, *q.Queue); missing != nil {
			err = errNoQueue(*q.Queue)
		}
	case q.Group != nil:
		reads := func(queue *state.Queue) bool {
			return queue.Groups[*q.Group] != nil && q.covers(queue.Groups[*q.Group])
		}
		if len(svc.scanner.QueuesOf(ctx, q.Tenant, reads)) == 0 {
			err = engine.Refuse(engine.CodeNotFound, fmt.Sprintf("consumer group %.411q has never popped from any queue, or was deleted", *q.Group))
		}
	}
	return err
}

// Lease is a live lease on one partition. A pop from several partitions gives several with one ID.
type Lease struct {
	ID                      queend.ID
	Queue, Group, Partition string
	Holder                  delivery.Caller
	Since, Until            int64
	First                   queend.Offset // the first message that is not acked yet
	Messages                int64
	Attempt                 int64
}

func bySince(x, y *Lease) bool {
	if x.Since != y.Since {
		return x.Since < y.Since
	}
	return cmp.Or(cmp.Compare(x.Queue, y.Queue), cmp.Compare(x.Group, y.Group), cmp.Compare(x.Partition, y.Partition)) < 0
}

// Leases returns a page of the live leases, the oldest first, and the After of the next page or "".
func (svc *Service) Leases(ctx context.Context, q WorkQuery) (rows []*Lease, nextAfter string, err error) {
	q.scope = engine.ScopeOf(ctx)
	if err := svc.checkFilters(ctx, &q); err != nil {
		return nil, "", err
	}
	page := newFirstRows(q.Limit, bySince)
	if q.After != "" {
		b, err := parseBookmark(q.After, "leases", 3)
		if err != nil {
			return nil, "", err
		}
		page.after = &Lease{Since: b.Number, Queue: b.Strings[0], Group: b.Strings[1], Partition: b.Strings[2]}
	}
	var row Lease
	svc.eachLease(&q, func(at delivery.GroupPartition, cur *state.Cursor) {
		f := cur.Inflight
		row = Lease{
			ID: f.Lease, Queue: at.Group.Queue.Name, Group: at.Group.Name, Partition: at.Partition.Name,
			Since: f.Claimed, Until: f.LeaseUntil, First: max(cur.Committed+1, f.AttemptStart), Attempt: f.Attempts,
		}
		if stored := page.offer(&row); stored != nil {
			stored.Holder, stored.Messages = svc.delivery.Holder(cur), int64(max(f.BatchEnd-row.First+1, 0))-f.Marks.CountDone(row.First, f.BatchEnd+1)
		}
	})
	if page.more {
		last := page.last
		nextAfter = bookmark{"leases", last.Since, []string{last.Queue, last.Group, last.Partition}}.String()
	}
	return page.rows(), nextAfter, svc.AwaitAll(ctx)
}

// eachLease calls visit under the lock for each partition with a live lease that the query covers.
func (svc *Service) eachLease(q *WorkQuery, visit func(delivery.GroupPartition, *state.Cursor)) {
	svc.Locked(func() {
		pace := pacer{svc: svc, now: svc.Now()}
		for _, held := range svc.delivery.Leases() {
			for _, at := range held {
				if cur := at.Partition.Cursors.Find(at.Group.ID); q.covers(at.Group) && cur.Leased(pace.now) {
					visit(at, cur)
				}
			}
			pace.step(len(held))
		}
	})
}
