package admin

import (
	"cmp"
	"context"
	"fmt"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// SeekTarget is the end, the first retained message, an offset, or else the first message at or
// after At, a wall time in microseconds (R44).
type SeekTarget struct {
	ToEnd       bool
	At          int64
	ToBeginning bool
	Offset      *queend.Offset // the next offset to deliver; needs a partition and a registered group
}

// SeekRequest moves a group on a queue, or on one partition of it.
type SeekRequest struct {
	Tenant    queend.ID
	Group     string // "" is QueueMode
	Queue     string
	Partition *string // nil: all; without an offset, a pool stands for all its partitions
	To        SeekTarget
	OnlyBack  bool // a partition in which the group has not passed the target stays as it is
	DryRun    bool // only count
	If        *Condition
}

// SeekResult is the result of Seek.
type SeekResult struct {
	Partitions   int  // 0 when there is no such queue or partition
	GroupCreated bool // the group was not registered on the queue before
	// Repeated counts the messages that the group gets again, and Skipped those that it had not
	// consumed and now passes over. Both are 0 for a group that was not registered.
	Repeated, Skipped int64
}

// Seek moves a group's cursors, ends its leases, resets its retry budgets and attempts, and wakes
// its waiting pops. It registers a group that has never popped.
//
// It writes one record per store.BulkScanStep partitions, so that a large queue does not block other
// requests. A crash can leave such a queue partly moved, which a repeated seek completes.
func (svc *Service) Seek(ctx context.Context, r SeekRequest) (SeekResult, error) {
	var hasRuns bool
	svc.engine.Locked(func() { hasRuns = svc.state.HasRuns(state.QueueKey{Tenant: r.Tenant, Name: r.Queue}) })
	if hasRuns && !r.DryRun {
		svc.EndRuns(engine.Request) // or a run that has just finished would come back with its journal (WF5)
	}
	s := seeker{svc: svc, req: r}
	s.req.Group = state.OrQueueMode(r.Group)
	for lookup := svc.store.NewLookupUntil(ctx); !s.done; {
		err := lookup.Plan(s.step)
		if (store.IsDamage(err) || store.IsBucketFailure(err)) && !s.unreadable {
			s.unreadable = true
		} else if err = cmp.Or(err, s.refused); err != nil {
			return SeekResult{}, err
		}
	}
	for i := range s.jobs {
		s.finishJobs(&s.jobs[i])
	}
	return s.result, svc.engine.Await(ctx, s.lsn)
}

// seeker is a seek in progress.
type seeker struct {
	svc     *Service
	req     SeekRequest
	queue   *state.Queue       // nil before the first step
	next    queend.PartitionID // the number at which the next step begins
	done    bool
	refused error
	// unreadable is set once a read has met damage or a failing bucket. An operator seeks to get past
	// those, so the seek continues without the reads that only serve to count messages.
	unreadable bool
	jobs       []jobSeek
	result     SeekResult
	lsn        queend.LSN
}

// step moves the next partitions, unless the lookup must load first.
func (s *seeker) step(lookup *store.IDLookup) (ready bool) {
	svc := s.svc
	s.lsn = svc.engine.Log.Last()
	q := svc.state.Queue(s.req.Tenant, s.req.Queue)
	if q == nil || q.IsInternal() || s.queue != nil && s.queue != q { // unknown, hidden or deleted meanwhile
		s.done = true
		return true
	}
	var parts []*state.Partition
	walk, done := q.WalkFrom(s.next), true
	namesPool := s.req.Partition != nil && s.req.To.Offset == nil && q.Options.NamesPool(*s.req.Partition)
	if s.req.Partition == nil || namesPool {
		parts = svc.nextInPool(&walk, store.BulkScanStep, s.req.Partition)
		done = walk.Done()
	} else if p := svc.state.Partition(q, *s.req.Partition); p != nil {
		parts = append(parts, p)
	}
	if len(parts) > 0 {
		s.refused = cmp.Or(s.checkCondition(q), s.checkOffset(parts[0]))
		if s.refused == nil && s.result.Partitions == 0 {
			s.refused = s.checkMemory(q)
		}
		if s.refused != nil {
			return true
		}
		rec, sum := svc.engine.Begin(), s.result
		sum.Partitions += len(parts)
		sum.GroupCreated = sum.GroupCreated || q.Groups[s.req.Group] == nil
		if !s.plan(rec, lookup, parts, &sum) {
			return false
		}
		s.result = sum
		if !s.req.DryRun {
			if g := q.Groups[s.req.Group]; g != nil {
				delivery.Of(g).SoughtAt = rec.Timestamp
			}
			s.lsn = svc.engine.Commit(rec)
		}
	}
	s.queue, s.next, s.done = q, walk.From, done
	return true
}

// checkCondition tests the condition before the first move, which changes the tag. After that it only keeps a
// group that is deleted between two steps from being registered again.
func (s *seeker) checkCondition(q *state.Queue) error {
	g := q.Groups[s.req.Group]
	if g != nil && s.result.Partitions > 0 {
		return nil
	}
	return s.req.If.checkGroup(g, s.svc.delivery.Started)
}

// checkMemory refuses a seek for whose group or backlog there is no memory (A20).
func (s *seeker) checkMemory(q *state.Queue) (err error) {
	svc, to := s.svc, s.req.To
	if q.Groups[s.req.Group] == nil {
		err = svc.engine.Memory.CheckNewGroup(q)
	}
	if _, registration := svc.seekGroup(svc.engine.Begin(), q, s.req.Group, to); registration != nil {
		err = cmp.Or(err, svc.engine.Memory.CheckGroupSet(registration))
	}
	if err != nil || s.req.Partition != nil || to.ToEnd {
		return err
	}
	if to.ToBeginning {
		return svc.engine.Memory.CheckSeek(q, s.req.Group, state.BeforeAll)
	}
	return svc.engine.Memory.CheckSeek(q, s.req.Group, svc.state.Clock.Steady(to.At))
}

// checkOffset refuses an offset that means nothing for the request.
func (s *seeker) checkOffset(p *state.Partition) error {
	switch off := s.req.To.Offset; {
	case off == nil:
		return nil
	case s.req.Partition == nil:
		return engine.Refuse(engine.CodeBadRequest, "an offset belongs to one partition: seek that partition, not the queue")
	case *off < p.Start || *off > p.End:
		return engine.Refuse(engine.CodeBadRequest, fmt.Sprintf("offset %d is outside partition %q, which takes %d to %d", *off, p.Name, p.Start, p.End))
	}
	_, err := s.svc.findGroup(s.req.Tenant, s.req.Queue, s.req.Group) // an offset gives a new group no start time
	return err
}

// target returns the offset of the next message that the group is to get.
func (s *seeker) target(lookup *store.IDLookup, p *state.Partition) (off queend.Offset, ready bool) {
	switch to := &s.req.To; {
	case to.ToEnd:
		return p.End, true
	case to.ToBeginning:
		return p.Start, true
	case to.Offset != nil:
		return *to.Offset, true
	}
	return s.svc.store.FirstCreatedAt(lookup, p, s.req.To.At)
}

// count adds the messages between a group's position and the target to sum.
func (s *seeker) count(lookup *store.IDLookup, p *state.Partition, target queend.Offset, sum *SeekResult) (ready bool) {
	if sum.GroupCreated {
		return true
	}
	if s.unreadable {
		lookup = nil
	}
	g := p.Queue.Groups[s.req.Group]
	pos, ready := delivery.PositionOf(lookup, g, p)
	if s.noteJobs(g, p, pos, target) {
		return true
	}
	sum.Skipped += pos.Count(g, p, pos.Next, target)
	sum.Repeated += p.CountFor(g.Name, target, p.End) - pos.Count(g, p, max(target, pos.Next), p.End)
	return ready || s.unreadable
}

// plan adds the registration, if needed, and the cursors that change.
func (s *seeker) plan(rec *state.Record, lookup *store.IDLookup, parts []*state.Partition, sum *SeekResult) (ready bool) {
	q := parts[0].Queue
	id, registration := s.svc.seekGroup(rec, q, s.req.Group, s.req.To)
	if registration != nil {
		rec.Add(registration)
	}
	g := q.Groups[s.req.Group]
	if g == nil {
		g = registration.Preview(q)
	}
	ready = true
	noted := len(s.jobs)
	for _, p := range parts {
		off, known := s.target(lookup, p)
		if s.req.OnlyBack && !sum.GroupCreated {
			pos, exact := delivery.PositionOf(lookup, g, p)
			ready = ready && known && exact
			if pos.Next <= off {
				s.noteJobs(g, p, pos, off)
				continue
			}
		}
		ready = s.count(lookup, p, off, sum) && known && ready
		old := p.Cursors.Find(id)
		next := old.SetTo(id, off)
		if changes := old == nil || *old != next; changes && ready && !s.req.DryRun {
			s.move(rec, lookup, g, p, &next)
		}
	}
	if !ready { // the step will be planned again
		s.jobs = s.jobs[:noted]
	}
	return ready
}

// move sets a cursor, which skips the pending messages before it (J1). If the group's position is an estimate, that
// includes some from before its start, which were skipped too.
func (s *seeker) move(rec *state.Record, lookup *store.IDLookup, g *state.Group, p *state.Partition, to *state.Cursor) {
	if s.unreadable {
		lookup = nil
	}
	pos, _ := delivery.PositionOf(lookup, g, p)
	outcome.Finish(s.svc.engine, rec, &outcome.Step{
		Group: g, Partition: p, Before: pos.CursorFor(g), Cursor: to, Kind: outcome.Skipped,
	})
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
	sub := state.Subscription{Mode: "timestamp", Seed: svc.state.Clock.Steady(to.At)}
	if to.ToEnd {
		sub = state.Subscription{Mode: "new", Seed: rec.Timestamp + 1}
	}
	if name == state.QueueMode || to.ToBeginning {
		sub = state.Subscription{Mode: "all", Seed: state.BeforeAll}
	}
	ev := svc.engine.NewGroup(rec, q.ID, name, sub, false)
	return ev.ID, ev
}
