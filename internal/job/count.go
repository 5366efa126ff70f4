package job

import (
	"cmp"
	"context"
	"math"

	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/internal/timer"
)

// Counts are the numbers of a group's jobs in each state (J9).
type Counts struct {
	Group string
	Jobs  map[State]int64
	// Partial means that there may be more in Completed, Skipped and Done, which take a look-up each.
	Partial bool
}

// Count counts the jobs of a queue. Like a depth, it visits the partitions with a backlog.
func (svc *Service) Count(ctx context.Context, scope Scope) (Counts, error) {
	r := svc.newReader(ctx, scope)
	defer r.release()
	counts := Counts{Jobs: map[State]int64{}}
	var g *state.Group
	err := r.plan(func() (err error) {
		g, err = r.groupOfQueue()
		if err == nil {
			r.countOutcomes(g, counts.Jobs)
		}
		return err
	})
	if err != nil {
		return Counts{}, err
	}
	counts.Group, r.scope.Group = g.Name, g.Name
	scheduled, err := svc.timers.Count(ctx, scope.Tenant, scope.Queue, "")
	counts.Jobs[Scheduled] = int64(scheduled)
	if err == nil && r.queue != nil {
		err = cmp.Or(r.countLetters(g, counts.Jobs), r.countPending(g, counts.Jobs), r.countPassed(&counts))
	}
	return counts, cmp.Or(err, svc.confirm(ctx))
}

func (r *reader) countOutcomes(g *state.Group, counts map[State]int64) {
	for _, s := range States {
		counts[s] = 0
	}
	for _, owner := range [...]*state.Group{g, outcome.AllGroups(g.Queue)} {
		for _, kind := range [...]outcome.Kind{outcome.Completed, outcome.Dropped, outcome.Expired, outcome.Cancelled} {
			if outcomePartition := outcome.Partition(r.State, owner, kind); outcomePartition != nil {
				counts[endStates[kind]] += outcomePartition.Retained()
			}
		}
	}
}

func (r *reader) countLetters(g *state.Group, counts map[State]int64) error {
	for _, name := range [...]string{g.Name, timer.DeadLetterGroup} {
		query := deadletter.DeadLetterQuery{Tenant: r.scope.Tenant, Queue: &r.scope.Queue, Group: name}
		page, err := r.svc.deadLetters.DeadLetters(r.ctx, query)
		if err != nil {
			return err
		}
		counts[Failed] += int64(page.Total)
	}
	return nil
}

// maxCountedCancels bounds the annotations of one partition that a count examines.
const maxCountedCancels = 1024

func (r *reader) countPending(g *state.Group, counts map[State]int64) error {
	leavesNoneOut := func() bool { return g.Queue.SumsCover(g.Queue.Groups[g.Name]) }
	return r.svc.scanner.Busy(r.ctx, g.Queue, leavesNoneOut, func(lookup *store.IDLookup, p *state.Partition) bool {
		pos, exact := delivery.PositionOf(lookup, g, p)
		if !exact {
			return false
		}
		now := r.svc.engine.Now()
		running := pos.Leased(g, p, now)
		tried := max(pos.Tried(g, p), running)
		counts[Running] += running
		counts[Retrying] += tried - running
		counts[Waiting] += pos.Lag(g, p) - tried
		left := maxCountedCancels
		for annotation := range r.State.Cancels(p, g, pos.Next, p.End) {
			stage := stageOf(new(pos.Standing(p, annotation.At.Offset)), now)
			if stage != Running && counts[stage] > 0 && pos.IsPending(g, p, annotation.At.Offset) {
				counts[stage]--
				counts[Cancelled]++
			}
			left--
			if left == 0 {
				break
			}
		}
		return true
	}, nil)
}

// countPassed judges as many of the finished messages as one page may.
func (r *reader) countPassed(counts *Counts) error {
	l := &lister{reader: r, sources: []source{messages(previousPassed)}, at: place{offset: unbegun}}
	l.judged = maxJudged - MaxIDs
	err := l.run(math.MaxInt, func(v *verdict) (bool, error) {
		counts.Jobs[v.State]++
		return false, nil
	})
	counts.Partial = !l.atEnd()
	return err
}
