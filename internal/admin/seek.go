package admin

import (
	"context"

	"queend"
	"queend/internal/scan"
	"queend/internal/state"
	"queend/internal/store"
)

// SeekTarget is the end, or the first message at or after At, in microseconds (R44).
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

// SeekResult is the result of Seek.
type SeekResult struct {
	Partitions   int  // 0 when there is no such queue or partition
	GroupCreated bool // the group was not registered on the queue before
}

// Seek moves a group's cursors, ends its leases, resets its retry budgets and attempts, and wakes
// its waiting pops. It registers a group that has never popped.
//
// It writes one record per scan.BulkStep partitions, so that a large queue does not block other
// requests. A crash can leave such a queue partly moved, which a repeated seek completes.
func (svc *Service) Seek(ctx context.Context, r SeekRequest) (SeekResult, error) {
	s := seeker{svc: svc, req: r}
	s.req.Group = state.OrQueueMode(r.Group)
	for lookup := svc.store.NewLookup(); !s.done; {
		if err := lookup.Plan(s.step); err != nil {
			return SeekResult{}, err
		}
	}
	return s.result, svc.Await(ctx, s.lsn)
}

// seeker is a seek in progress.
type seeker struct {
	svc    *Service
	req    SeekRequest
	queue  *state.Queue // nil before the first step
	next   int          // index in queue.Order
	done   bool
	result SeekResult
	lsn    queend.LSN
}

// step moves the next partitions, unless the lookup must load first.
func (s *seeker) step(lookup *store.IDLookup) (ready bool) {
	svc := s.svc
	s.lsn = svc.Log.Last()
	q := svc.State.Queue(s.req.Tenant, s.req.Queue)
	if q == nil || s.queue != nil && s.queue != q { // deleted meanwhile
		s.done = true
		return true
	}
	var parts []*state.Partition
	end := min(s.next+scan.BulkStep, len(q.Order))
	if s.req.Partition == nil {
		parts = svc.State.PartitionsAt(q, s.next, end)
	} else if end = len(q.Order); svc.State.Partition(q, *s.req.Partition) != nil {
		parts = append(parts, svc.State.Partition(q, *s.req.Partition))
	}
	if len(parts) > 0 {
		rec, created := svc.Begin(), q.Groups[s.req.Group] == nil
		if !s.plan(rec, lookup, q, parts) {
			return false
		}
		s.lsn = svc.Commit(rec)
		s.result.Partitions += len(parts)
		s.result.GroupCreated = s.result.GroupCreated || created
	}
	s.queue, s.next, s.done = q, end, end == len(q.Order)
	return true
}

// plan adds the registration, if needed, and the cursors that change.
func (s *seeker) plan(rec *state.Record, lookup *store.IDLookup, q *state.Queue, parts []*state.Partition) (ready bool) {
	id, registration := s.svc.seekGroup(rec, q, s.req.Group, s.req.To)
	if registration != nil {
		rec.Add(registration)
	}
	ready = true
	var ev state.CursorSet // here, so that it is allocated once
	for _, p := range parts {
		next := state.Cursor{Group: id, Committed: p.End - 1}
		if !s.req.To.ToEnd {
			off, known := lookup.FirstAt(p, s.req.To.At)
			ready = ready && known
			next.Committed = max(off, p.Start) - 1
		}
		old := p.Cursors.Find(id)
		if old != nil {
			next.LastDelivery = old.LastDelivery
		}
		if ready && (old == nil || *old != next) {
			ev = state.CursorSet{Partition: p.ID, Cursor: next}
			rec.Add(&ev)
		}
	}
	return ready
}

// seekGroup returns the group's number and, if the group is new or inactive, the event that
// activates it, because a seek counts as use (R45).
func (svc *Service) seekGroup(rec *state.Record, q *state.Queue, name string, to SeekTarget) (queend.GroupID, *state.GroupSet) {
	if g := q.Groups[name]; g != nil {
		if g.Popped {
			return g.ID, nil
		}
		return g.ID, g.Activation()
	}
	sub := state.Subscription{Mode: "timestamp", Seed: to.At}
	if to.ToEnd {
		sub = state.Subscription{Mode: "new", Seed: rec.Timestamp + 1}
	}
	if name == state.QueueMode {
		sub = state.Subscription{Mode: "all", Seed: state.BeforeAll}
	}
	ev := svc.NewGroup(rec, q.ID, name, sub, false)
	return ev.ID, ev
}
