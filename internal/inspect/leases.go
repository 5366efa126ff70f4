package inspect

import (
	"cmp"
	"context"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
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
	Jobs                    bool // the messages are jobs, so the partition may have other leases too
}

// bySince tells the leases of one partition apart too, because no two records have the same time.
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
	svc.eachLease(&q, func(_ *state.Group, row *Lease) { page.offer(row) })
	if page.more {
		last := page.last
		nextAfter = bookmark{"leases", last.Since, []string{last.Queue, last.Group, last.Partition}}.String()
	}
	return page.rows(), nextAfter, svc.engine.AwaitAll(ctx)
}

// eachLease calls visit under the lock for each partition with a live lease that the query covers.
// It must not keep the row.
func (svc *Service) eachLease(q *WorkQuery, visit func(*state.Group, *Lease)) {
	svc.engine.Locked(func() {
		pace := pacer{svc: svc, now: svc.engine.Now()}
		var row Lease
		for id, held := range svc.delivery.Leases() {
			spans := len(held)
			for _, at := range held {
				if !q.covers(at.Group) {
					continue
				}
				row = Lease{ID: id, Queue: at.Group.Queue.Name, Group: at.Group.Name, Partition: at.Partition.Name}
				if n := svc.fillLease(&row, at, pace.now); n > 0 {
					visit(at.Group, &row)
					spans += n - 1
				}
			}
			pace.step(spans)
		}
	})
}

// fillLease adds what a lease holds in a partition, and returns the number of its live batches or spans there. Of
// several jobs, the row has the earliest end and the highest attempt.
func (svc *Service) fillLease(row *Lease, at delivery.GroupPartition, now int64) (spans int) {
	if cur := at.Partition.Cursors.Find(at.Group.ID); cur.Leased(now) {
		f := cur.Inflight
		row.Holder, row.Since, row.Until, row.Attempt = svc.delivery.Holder(cur), f.Claimed, f.LeaseUntil, f.Attempts
		row.First = max(cur.Committed+1, f.AttemptStart)
		row.Messages = int64(max(f.BatchEnd-row.First+1, 0)) - f.Marks.CountDone(row.First, f.BatchEnd+1)
		return 1
	}
	for span := range delivery.LeasedJobs(at, row.ID, now) {
		if spans == 0 {
			row.Holder, row.Jobs = svc.delivery.HolderOf(row.ID, span.Worker.String()), true
			row.Since, row.Until, row.First = span.Claimed, span.Until, span.First
		}
		row.Until, row.Attempt = min(row.Until, span.Until), max(row.Attempt, int64(span.Deliveries))
		row.Messages += span.Len()
		spans++
	}
	return spans
}
