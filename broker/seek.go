package broker

import (
	"context"

	"queend"
)

// SeekTarget is where a seek takes a group: to the end, or to just before the
// first message stamped at or after At, in microseconds (R44).
type SeekTarget struct {
	ToEnd bool
	At    int64
}

// SeekRequest moves a group on a queue, or on one partition of it.
type SeekRequest struct {
	Tenant    queend.ID
	Group     string // "" is QueueMode
	Queue     string
	Partition *string // nil: all
	To        SeekTarget
}

// SeekResult says what a seek did.
type SeekResult struct {
	Partitions   int  // 0 when there is no such queue or partition
	GroupCreated bool // the group was not registered on the queue before
}

// Seek moves the cursors of a group. Live leases end, budgets and attempts are reset, and
// parked pops look again. A group that never popped is registered, from there on.
//
// Each bulkStep partitions are one record, so that a large queue does not block other
// requests. A crash before the answer can leave such a queue partly moved; repeating the
// seek completes it.
func (svc *adminService) Seek(ctx context.Context, r SeekRequest) (SeekResult, error) {
	s := seeker{svc: svc, req: r}
	s.req.Group = orQueueMode(r.Group)
	for lookup := svc.store.newLookup(); !s.done; {
		if err := lookup.plan(s.step); err != nil {
			return SeekResult{}, err
		}
	}
	return s.result, svc.await(ctx, s.lsn)
}

// seeker is a seek in progress.
type seeker struct {
	svc    *adminService
	req    SeekRequest
	q      *queue // nil before the first step
	next   int    // position in q.order
	done   bool
	result SeekResult
	lsn    queend.LSN
}

// step moves the group on the next partitions, unless the finder must load first.
func (s *seeker) step(lookup *idLookup) (ready bool) {
	svc := s.svc
	s.lsn = svc.log.Last()
	q := svc.state.queue(s.req.Tenant, s.req.Queue)
	if q == nil || s.q != nil && s.q != q { // deleted meanwhile
		s.done = true
		return true
	}
	var parts []*partition
	end := min(s.next+bulkStep, len(q.order))
	if s.req.Partition == nil {
		parts = svc.state.partitionsAt(q, s.next, end)
	} else if end = len(q.order); svc.state.partition(q, *s.req.Partition) != nil {
		parts = append(parts, svc.state.partition(q, *s.req.Partition))
	}
	if len(parts) > 0 {
		rec, created := svc.begin(), q.groups[s.req.Group] == nil
		if !s.plan(rec, lookup, q, parts) {
			return false
		}
		s.lsn = svc.commit(rec)
		s.result.Partitions += len(parts)
		s.result.GroupCreated = s.result.GroupCreated || created
	}
	s.q, s.next, s.done = q, end, end == len(q.order)
	return true
}

// plan adds the registration, if one is needed, and the rows that change.
func (s *seeker) plan(rec *record, lookup *idLookup, q *queue, parts []*partition) (ready bool) {
	id, registration := s.svc.seekGroup(rec, q, s.req.Group, s.req.To)
	if registration != nil {
		rec.add(registration)
	}
	ready = true
	var ev cursorSet // here, so that it is allocated once
	for _, p := range parts {
		next := cursor{group: id, committed: p.end - 1}
		if !s.req.To.ToEnd {
			off, known := lookup.firstAt(p, s.req.To.At)
			ready = ready && known
			next.committed = max(off, p.start) - 1
		}
		old := p.cursors.find(id)
		if old != nil {
			next.lastDelivery = old.lastDelivery
		}
		if ready && (old == nil || *old != next) {
			ev = cursorSet{partition: p.id, cursor: next}
			rec.add(&ev)
		}
	}
	return ready
}

// seekGroup returns the number of the group that seeks, and the event that
// registers it where it never popped or its cursors were deleted: a cursor
// that was set is in use (R45).
func (svc *adminService) seekGroup(rec *record, q *queue, name string, to SeekTarget) (queend.GroupID, *groupSet) {
	if g := q.groups[name]; g != nil {
		if g.popped {
			return g.id, nil
		}
		return g.id, g.activation()
	}
	sub := subscription{"timestamp", to.At}
	if to.ToEnd {
		sub = subscription{"new", rec.timestamp + 1}
	}
	if name == QueueMode {
		sub = subscription{"all", beforeAll}
	}
	ev := svc.newGroup(rec, q.id, name, sub, false)
	return ev.id, ev
}
