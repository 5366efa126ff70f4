package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// SkipRequest moves a group past the first message that it has not consumed in a partition, or past any one job.
type SkipRequest struct {
	Tenant     queend.ID
	Queue      string
	Group      string // "" is QueueMode
	Partition  string
	Offset     *queend.Offset // if set, that message must be the first, or a job that is not done
	DeadLetter bool           // keep the message as a dead letter of the group
	DryRun     bool           // describe the message without skipping it
}

// Skipped describes the message that was skipped, or would be.
type Skipped struct {
	Offset     queend.Offset
	TxnID      []byte    // nil if the message is damaged or lost
	DeadLetter queend.ID // zero: none was filed
}

// skippedError is the error text of a skipped message's dead letter.
const skippedError = "skipped by an operator"

// Skip moves the cursor past one message, and ends the lease, retry count and delay of the group on
// that partition, or only those of the job. It works on a damaged message too, except that this cannot become a dead
// letter.
func (svc *Service) Skip(ctx context.Context, r SkipRequest) (Skipped, error) {
	x := skipper{svc: svc, req: r, lookup: svc.store.NewLookupUntil(ctx)}
	defer x.lookup.Release()
	x.messages = svc.store.NewLoader(x.lookup.Patience)
	var refused error
	err := svc.engine.Plan(func() (done bool) {
		done, refused = x.plan()
		return done || refused != nil
	}, x.load)
	if err = cmp.Or(err, refused); err != nil {
		return Skipped{}, err
	}
	return x.result, svc.engine.AwaitAll(ctx)
}

// skipper is a skip in progress.
type skipper struct {
	svc      *Service
	req      SkipRequest
	lookup   *store.IDLookup
	messages *store.MessageLoader
	damaged  bool // the message cannot be read
	result   Skipped
}

func (x *skipper) load() error {
	err := store.LoadBoth(x.lookup, x.messages)
	if x.damaged = store.IsDamage(err); x.damaged {
		return nil
	}
	return err
}

// plan commits the skip, unless it is refused or needs the disk.
func (x *skipper) plan() (done bool, refused error) {
	svc := x.svc
	g, err := svc.findGroup(x.req.Tenant, x.req.Queue, x.req.Group)
	if err != nil {
		return false, err
	}
	p, err := svc.findPartition(g.Queue, x.req.Partition)
	if err != nil {
		return false, cmp.Or(x.referToPool(g, engine.CodeNotFound), err)
	}
	pos, ready := delivery.PositionOf(x.lookup, g, p)
	if !ready && !x.damaged { // otherwise the group starts within a damaged run, and the estimate must do
		return false, nil
	}
	head := pos.Next
	if !pos.Cursor.Parallel(p) {
		head = nextDelivery(svc.state, g, p, pos.Next)
	} else if x.req.Offset != nil && p.HoldsJobs() {
		head = *x.req.Offset
		if head >= p.End || head < pos.Next || pos.Count(g, p, head, head+1) == 0 {
			return false, engine.Refuse(engine.CodeConflict, fmt.Sprintf(
				"group %q has no unfinished job at offset %d of partition %q", g.Name, head, p.Name))
		}
	}
	if err := x.check(g, p, pos.Next, head); err != nil {
		return false, err
	}
	entry := deadletter.Entry{Failure: deadletter.Failure{At: head, Text: skippedError}}
	if !x.damaged {
		if entry.Message, _, ready = x.messages.Get(p, head); !ready {
			return false, nil
		}
	}
	x.result = Skipped{Offset: head, TxnID: entry.Message.TxnID}
	if !x.req.DryRun {
		x.commit(g, p, pos, &entry)
	}
	return true, nil
}

// nextDelivery returns the message of an ordered partition that a group is processing or will get next, given
// its first unconsumed one. A conflating group is given only the newest, which stands for those before it (R71).
func nextDelivery(s *state.State, g *state.Group, p *state.Partition, first queend.Offset) queend.Offset {
	if !g.Conflation {
		return first
	}
	if cur := p.Cursors.Find(g.ID); cur != nil && cur.Inflight.SpanEnd() >= first {
		return cur.Inflight.SpanEnd()
	}
	newest := max(p.Reservations().Previous(g.Name, p.End-1), first)
	return s.AvoidCancelled(p, g, first, newest)
}

func (x *skipper) check(g *state.Group, p *state.Partition, first, head queend.Offset) error {
	var text string
	switch {
	case head >= p.End:
		if err := x.referToPool(g, engine.CodeConflict); err != nil {
			return err
		}
		text = fmt.Sprintf("group %q has no message to skip in partition %q", g.Name, p.Name)
	case x.req.Offset != nil && *x.req.Offset != head && *x.req.Offset != first:
		text = fmt.Sprintf("the next message of group %q in partition %q has offset %d, not %d", g.Name, p.Name, head, *x.req.Offset)
	case x.damaged && x.req.DeadLetter:
		text = fmt.Sprintf("the message at offset %d is damaged or lost, so it can be skipped only without deadLetter", head)
	case !g.Popped:
		return x.svc.engine.Memory.CheckGroupSet(g.Activation())
	default:
		return nil
	}
	return engine.Refuse(engine.CodeConflict, text)
}

// listedPartitions is how many partitions a refusal names.
const listedPartitions = 10

// referToPool returns the refusal for the name of a pool whose unfinished jobs are in its other partitions, or nil.
func (x *skipper) referToPool(g *state.Group, code engine.ErrorCode) error {
	q, pool := g.Queue, x.req.Partition
	if !q.Options.NamesPool(pool) {
		return nil
	}
	var names []string
	byPriority := slices.Collect(x.svc.state.PoolPartitions(q, state.PoolName(pool)))
	for _, p := range slices.Concat(byPriority, x.svc.nextInPool(new(q.Walk()), store.BulkScanStep, &pool)) {
		pos, _ := delivery.PositionOf(nil, g, p)
		name := strconv.Quote(p.Name)
		if pos.Next < p.End && len(names) < listedPartitions && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return engine.Refuse(code, fmt.Sprintf("pool %q has unfinished jobs in %s; name one of these partitions",
		pool, strings.Join(names, ", ")))
}

func (x *skipper) commit(g *state.Group, p *state.Partition, pos delivery.Position, entry *deadletter.Entry) {
	rec := x.svc.engine.Begin()
	if !g.Popped {
		rec.Add(g.Activation())
	}
	cur := pos.CursorFor(g)
	if cur.Parallel(p) {
		entry.Failure = deadletter.FailureOf(entry.At, entry.Text, new(cur.Job(entry.At)))
	} else {
		entry.Started = pos.Standing(p, entry.At).Claimed
		cur = cur.Within(p.Start).Clone()
		f := cur.Inflight
		entry.Retries, entry.Attempts, entry.LastError = f.Retry, f.Attempts, cur.LastError(entry.At)
		f.ResetAttempts() // the rest of the batch was not to blame, as after a dead letter (R26)
	}
	var own []outcome.Entry
	if x.req.DeadLetter && !x.svc.state.IsCancelled(p, g, entry.At) { // that leaves no dead letter (J6)
		own = make([]outcome.Entry, 1)
		x.result.DeadLetter, own[0] = x.svc.deadLetters.File(rec, g.Name, p, entry)
	}
	outcome.PassOne(outcome.For(x.svc.engine, rec, g), p, cur, entry.At, outcome.Skipped, own...)
	x.svc.engine.Commit(rec)
}
