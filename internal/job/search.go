package job

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/state"
)

// No index leads from an id to its partition, because every push would pay for it. A search asks each partition.

const (
	// MaxSearched bounds the partitions that one request searches (J1).
	MaxSearched = 250_000
	// searchStep is how many of them one hold of the lock does.
	searchStep = 256
	// listedHomes is how many candidates a refusal names.
	listedHomes = 10
)

var errSearchLimit = badRequest("a request searches at most %d partitions for its jobs; name the partition",
	MaxSearched)

// planJob is plan for a step that looks a job up. If the default partition does not have it and the request has named
// none, it sets the one that does in ref, and plans again.
func (r *reader) planJob(ref *Ref, step func() error) error {
	err := r.plan(step)
	if ref.Partition != "" || !engine.IsNotFound(err) {
		return err
	}
	if err := engine.MayWait(r.ctx); err != nil { // the search takes long if there are many partitions
		return err
	}
	homes, failed := r.otherHomes(ref.ID)
	switch {
	case failed != nil:
		return failed
	case len(homes) == 0:
		return err
	case len(homes) > 1:
		return conflict("queue %q has the job %.200q in several partitions, so partition must name one of %q",
			r.scope.Queue, ref.ID, homes[:min(len(homes), listedHomes)])
	}
	ref.Partition = homes[0]
	return r.plan(step)
}

// otherHomes returns the pools and partitions besides the default that have a job with an id, in order.
func (r *reader) otherHomes(id []byte) (homes []string, err error) {
	candidates := map[string]bool{}
	err = r.plan(func() error {
		r.addHomesWithoutMessage(candidates, id)
		return nil
	})
	for next := queend.PartitionID(1); next != 0 && err == nil && len(candidates) <= maxFound; {
		from := next
		err = r.plan(func() (err error) {
			next, err = r.searchPartitions(candidates, id, from)
			return err
		})
		r.Lookup.Release()
	}
	delete(candidates, state.DefaultPartition)
	for _, home := range slices.Sorted(maps.Keys(candidates)) {
		var isKnown bool
		err = cmp.Or(err, r.plan(func() error {
			isKnown = len(r.findForAll(&Ref{home, id})) > 0
			return nil
		}))
		if isKnown {
			homes = append(homes, home)
		}
	}
	return homes, err
}

func (r *reader) addHomesWithoutMessage(homes map[string]bool, id []byte) {
	for _, t := range r.timersOf(outcome.Job{ID: id}) {
		homes[state.JobHome(t.Message.Partition)] = true
	}
	if r.queue == nil {
		return
	}
	for _, home := range r.NamedHomes(r.queue, id) {
		homes[home] = true
	}
}

// searchPartitions adds the homes with an id among some partitions, and returns where to go on, or 0 at the end.
func (r *reader) searchPartitions(
	homes map[string]bool, id []byte, from queend.PartitionID,
) (next queend.PartitionID, err error) {
	if r.queue == nil {
		return 0, nil
	}
	walk := r.queue.WalkFrom(from)
	some, links := walk.Next(searchStep), outcome.LinkPartitions(r.State, r.queue)
	for p := range r.State.Partitions.Views(slices.Values(some)) {
		home := state.JobHome(p.Name)
		if home == state.DefaultPartition {
			continue
		}
		from := p.LocalIDs()
		if from > p.Start { // only an unfinished job is worth a read from the bucket
			from = min(from, r.NextPending(p, p.Start))
		}
		if r.hasID(p, links, id, from) {
			homes[home] = true
		}
	}
	if r.Ready {
		r.searched += len(some)
	}
	switch {
	case walk.Done():
		return 0, nil
	case r.searched >= MaxSearched:
		return 0, errSearchLimit
	}
	return walk.From, nil
}

// hasID reports whether an id is that of a partition's message from an offset on, or of one that it has had as a dead
// letter.
func (r *reader) hasID(p *state.Partition, links []*state.Partition, id []byte, from queend.Offset) bool {
	m, ready := r.Lookup.FindLast(p, id, r.Now, from, p.End-1)
	letters, loaded := r.Lookup.DeadLetters(p, id)
	_, wasReplayed := r.FindReplay(links, state.JobHome(p.Name), id)
	found := m.Found || len(letters) > 0 || wasReplayed
	return r.Needs(ready && loaded) && found
}

// maxFound bounds the result of a Search.
const maxFound = 100

// Found is a job of a Search.
type Found struct {
	Queue string
	Job
}

// Search returns the jobs with an id in all queues that the scope of ctx allows, once for each group and without their
// values. partial means that it has stopped at a limit.
func (svc *Service) Search(ctx context.Context, tenant queend.ID, id []byte) (all []Found, partial bool, err error) {
	r := svc.newReader(ctx, Scope{Tenant: tenant})
	defer r.release()
	queues, err := r.queuesToSearch(id)
	if err != nil {
		return nil, false, err
	}
	for _, queue := range queues {
		r.scope.Queue = queue
		all, err = r.appendFound(all, id)
		r.release()
		if errors.Is(err, errSearchLimit) || len(all) > maxFound {
			return all[:min(len(all), maxFound)], true, svc.confirm(ctx)
		}
		if err != nil {
			return nil, false, err
		}
	}
	return all, false, svc.confirm(ctx)
}

func (r *reader) appendFound(all []Found, id []byte) ([]Found, error) {
	homes, searchErr := r.otherHomes(id)
	for _, home := range append([]string{state.DefaultPartition}, homes...) {
		var statuses []status
		err := r.plan(func() error {
			statuses = r.findForAll(&Ref{home, id})
			return nil
		})
		if err != nil {
			return all, err
		}
		for i := range statuses {
			statuses[i].Progress, statuses[i].Result = nil, nil
			all = append(all, Found{r.scope.Queue, r.present(&statuses[i])})
		}
	}
	return all, searchErr
}

// queuesToSearch returns the names of the queues that may have a job with an id, in order. Ruling a queue out is much
// cheaper than finding nothing in it, because many share one hold of the lock and no state is read.
func (r *reader) queuesToSearch(id []byte) (names []string, err error) {
	tenant, scope := r.scope.Tenant, engine.ScopeOf(r.ctx)
	var queues []*state.Queue
	var timers state.View[state.Timer]
	r.svc.engine.Locked(func() {
		timers = r.State.Timers.Frozen()
		queues = slices.AppendSeq(make([]*state.Queue, 0, len(r.State.Queues)), maps.Values(r.State.Queues))
	})
	withMessages, err := sift(r, queues, func(q *state.Queue) (bool, int) {
		if q.Tenant != tenant || q.IsInternal() || !scope.Allows(q.Name) || r.State.Queues[q.ID] != q {
			return false, 0
		}
		return r.mayHave(q, id)
	})
	if err != nil {
		return nil, err
	}
	names, err = sift(r, slices.Collect(timers.Spaces(tenant)), func(name string) (bool, int) {
		key := state.QueueKey{Tenant: tenant, Name: name}
		may := r.svc.timers.HasUnhashed(key) || len(r.Scheduled(key, "", id)) > 0
		return may && scope.Allows(name), 0
	})
	for _, q := range withMessages {
		names = append(names, q.Name)
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// sift returns the items that pass a test, which runs under the lock and says how many partitions it has searched.
func sift[T any](r *reader, items []T, test func(T) (passes bool, partitions int)) (passed []T, err error) {
	for len(items) > 0 && err == nil {
		before, done := len(passed), 0
		err = r.plan(func() error {
			passed, done = passed[:before], 0
			for spent := 0; done < len(items) && spent < searchStep; done++ {
				passes, partitions := test(items[done])
				if passes {
					passed = append(passed, items[done])
				}
				spent += max(partitions, 1)
			}
			return nil
		})
		items = items[done:]
		r.release()
	}
	return passed, err
}

// mayHave returns false only if no message, dead letter or outcome of a queue has an id. It leaves a queue with many
// partitions or with offloaded ids to the full search, which is bounded.
func (r *reader) mayHave(q *state.Queue, id []byte) (may bool, searched int) {
	outcomes := r.State.OutcomeQueueOf(q)
	searched = q.ByName.Len()
	if outcomes != nil {
		searched += outcomes.ByName.Len()
	}
	if searched > searchStep {
		return true, 0
	}
	links := outcome.LinkPartitions(r.State, q)
	for p := range r.partitionsOf(q) {
		may = may || p.Start < p.LocalIDs() || r.hasID(p, links, id, p.LocalIDs())
	}
	if outcomes != nil {
		for p := range r.partitionsOf(outcomes) {
			may = may || r.Mentions(p, id)
		}
	}
	return may, searched
}

// partitionsOf yields the partitions of a queue that has at most searchStep.
func (r *reader) partitionsOf(q *state.Queue) iter.Seq[*state.Partition] {
	walk := q.WalkFrom(1)
	return r.State.Partitions.Views(slices.Values(walk.Next(searchStep)))
}
