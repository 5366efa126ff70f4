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
	Jobs map[State]int64
	// Partial means that the numbers of the final states are estimates.
	Partial bool
}

// Count counts the jobs of a queue. Like a depth, it visits the partitions with a backlog.
func (svc *Service) Count(ctx context.Context, scope Scope) (Counts, error) {
	r := svc.newReader(ctx, scope)
	defer r.release()
	counts := Counts{Jobs: map[State]int64{}}
	for _, s := range States {
		counts.Jobs[s] = 0
	}
	var g *state.Group
	err := r.plan(func() (err error) {
		g, err = r.groupOfQueue()
		if err == nil {
			r.scope.Group, counts.Jobs[Suspended] = g.Name, r.State.Suspended[r.queueKey()]
		}
		return err
	})
	if err != nil {
		return Counts{}, err
	}
	timers, err := svc.timers.Count(ctx, scope.Tenant, scope.Queue, "")
	counts.Jobs[Scheduled] = max(int64(timers)-counts.Jobs[Suspended], 0)
	if err == nil && r.queue != nil {
		err = cmp.Or(r.countPending(g, counts.Jobs), r.countFinished(g, &counts))
	}
	return counts, cmp.Or(err, svc.confirm(ctx))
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
		if g.Conflation { // one message stands for its whole batch
			running, tried = min(running, 1), min(tried, 1)
		}
		counts[Running] += running
		counts[Retrying] += tried - running
		counts[Waiting] += pos.Lag(g, p) - tried
		left := maxCountedCancels
		for annotation := range r.State.Cancels(p, g, pos.Next, p.End) {
			stage := stageOf(new(pos.Standing(p, annotation.At.Offset)), now)
			if stage == Waiting && counts[Waiting] == 0 { // tried also counts the open jobs that have been removed
				stage = Retrying
			}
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

// maxVerified is how many outcomes of one kind, or dead letters, a count examines. Beyond that it takes their number,
// although a seek may have made some of them void.
const maxVerified = 256

// countFinished counts what the listings of the final states have, as far as a page could examine it.
func (r *reader) countFinished(g *state.Group, counts *Counts) error {
	var sources []source
	add := func(from source, state State, n int64) {
		if n > maxVerified {
			counts.Jobs[state] += n
			counts.Partial = true
		} else if n > 0 {
			sources = append(sources, from)
		}
	}
	failed, err := r.countLetters()
	if err != nil {
		return err
	}
	if failed > maxVerified && r.filesExpired(g) {
		err = r.sampleLetters(failed, counts)
	} else {
		add(letters{}, Failed, failed)
	}
	r.svc.engine.Locked(func() {
		for _, from := range [...]outcomePartition{
			{kind: outcome.Completed}, {kind: outcome.Dropped}, {kind: outcome.Expired}, {kind: outcome.Cancelled},
			{outcome.Cancelled, true},
		} {
			if p := from.of(r, g); p != nil {
				add(from, endStates[from.kind], p.Retained())
			}
		}
	})
	for _, some := range [...][]source{sources, {messages(previousPassed)}} {
		l := &lister{reader: r, sources: some, at: place{offset: unbegun}, examined: maxExamined - MaxIDs}
		err = cmp.Or(err, l.run(math.MaxInt, func(v *status) (bool, error) {
			if v.State.Final() {
				counts.Jobs[v.State]++
			}
			return false, nil
		}))
		counts.Partial = counts.Partial || !l.atEnd()
	}
	return err
}

func (r *reader) filesExpired(g *state.Group) (files bool) {
	r.svc.engine.Locked(func() { files = g.Queue.Options.FileExpired })
	return files
}

// sampleLetters counts the failed jobs among dead letters of which any number may have expired. If there are more than
// a page examines, it takes the newest to stand for all.
func (r *reader) sampleLetters(total int64, counts *Counts) error {
	const leftOut = maxExamined - MaxIDs
	l := &lister{reader: r, sources: []source{letters{}}, at: place{offset: unbegun}, examined: leftOut}
	var failed int64
	err := l.run(math.MaxInt, func(v *status) (bool, error) {
		if v.State == Failed {
			failed++
		}
		return false, nil
	})
	if !l.atEnd() {
		failed, counts.Partial = failed*total/int64(max(l.examined-leftOut, 1)), true
	}
	counts.Jobs[Failed] += failed
	return err
}

func (r *reader) countLetters() (n int64, err error) {
	for _, name := range [...]string{r.scope.Group, timer.DeadLetterGroup} {
		query := deadletter.DeadLetterQuery{Tenant: r.scope.Tenant, Queue: &r.scope.Queue, Group: name}
		page, err := r.svc.deadLetters.DeadLetters(r.ctx, query)
		if err != nil {
			return 0, err
		}
		n += int64(page.Total)
	}
	return n, nil
}
