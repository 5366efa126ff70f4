package job

import (
	"cmp"
	"context"
	"errors"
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
		m, ready := r.Lookup.FindLast(p, id, r.Now, from, p.End-1)
		letters, loaded := r.svc.deadLetters.At(r.Lookup, p, id)
		_, wasReplayed := r.FindReplay(links, home, id)
		if hasID := m.Found || len(letters) > 0 || wasReplayed; r.Needs(ready && loaded) && hasID {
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
	for _, queue := range svc.queuesOf(ctx, tenant) {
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

// queuesOf returns the names of a tenant's queues in order, with those that have only timers so far.
func (svc *Service) queuesOf(ctx context.Context, tenant queend.ID) (names []string) {
	var timers state.View[state.Timer]
	svc.engine.Locked(func() {
		timers = svc.state.Timers.Frozen()
		for _, q := range svc.state.Queues {
			if q.Tenant == tenant && !q.IsInternal() {
				names = append(names, q.Name)
			}
		}
	})
	names = slices.AppendSeq(names, timers.Spaces(tenant))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !engine.ScopeOf(ctx).Allows(name) })
}
