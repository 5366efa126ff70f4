package retention

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/store"
	"queend/sched"
)

// Service holds the work of the next round. Apart from running, the state lock guards it.
type Service struct {
	engine *engine.Engine
	state  *state.State
	store  *store.Store
	losses *LossCounter

	running    sync.Mutex      // held during a round
	lookup     *store.IDLookup // running guards it
	unfinished bool            // the last step has stopped among many open jobs; running guards it

	Due         []queend.PartitionID  // partitions that may have expired messages
	groups      map[*state.Queue]bool // queues with a changed group, which may no longer hold back retention
	deadLetters map[*state.Queue]bool // queues whose dead letters were added or removed
	expiring    map[*state.Queue]bool // queues that may have dead letters with a time limit

	// timers has one deadline for each page of partitions (state.PageOf), for the first of them that may be due. One
	// for each partition would be a third of the memory of a dormant one.
	timers     sched.Deadlines[queend.PartitionID]
	watchesAll bool // the partitions from before the start have their timers; running guards it
}

// New returns a Service.
func New(e *engine.Engine, st *store.Store, losses *LossCounter) *Service {
	return &Service{
		engine: e, state: e.State, store: st, losses: losses, lookup: st.NewTolerantLookup().For(engine.TaskRetention),
		groups: map[*state.Queue]bool{}, deadLetters: map[*state.Queue]bool{}, expiring: map[*state.Queue]bool{},
	}
}

// retainStep is how many partitions are examined in one hold of the lock.
const retainStep = 256

// PartitionChanging lists a partition that a group holds back, because the change may
// be that this group has moved on.
func (svc *Service) PartitionChanging(p *state.Partition) {
	if p.RetentionBlocked {
		svc.listDue(p)
	}
}

// GroupsChanged notes that a group of a queue was added, changed or removed.
func (svc *Service) GroupsChanged(q *state.Queue) {
	if state.RetentionOf(&q.Options).Completed > 0 {
		svc.groups[q] = true
	}
}

// DeadLettersChanged notes that a dead letter of a queue was added or removed.
func (svc *Service) DeadLettersChanged(q *state.Queue) { svc.deadLetters[q] = true }

// OptionsChanged sets the timers of a queue's partitions for its new limits.
func (svc *Service) OptionsChanged(q *state.Queue) {
	svc.watchDeadLetters(q)
	svc.engine.Sweeps.Start(q, q.Walk(), svc.review)
}

// review is Watch for a partition that may have ceased to be held back without being listed.
func (svc *Service) review(p *state.Partition) {
	svc.Watch(p)
	svc.PartitionChanging(p)
}

// pageStep is how many pages are searched for due partitions in one hold of the lock.
const pageStep = 32

// takeDuePages returns the pages whose timers are due. They are sorted, because neighbours share blocks of files.
func (svc *Service) takeDuePages() (pages []queend.PartitionID) {
	const step = pageStep * state.PageSize
	for more := true; more; {
		var some []queend.PartitionID
		svc.engine.LockedFor(engine.TaskRetention, func() { some = svc.timers.Take(svc.engine.Now(), step) })
		pages = append(pages, some...)
		more = len(some) == step
	}
	slices.Sort(pages)
	return slices.Compact(pages)
}

// dueIn returns the partitions of some pages that are due, and sets the timers again for the others.
func (svc *Service) dueIn(pages []queend.PartitionID) (due []queend.PartitionID) {
	svc.engine.LockedFor(engine.TaskRetention, func() {
		now := svc.engine.Now()
		for _, page := range pages {
			next := state.Never
			for p := range svc.state.Partitions.Views(state.InPage(page, math.MaxUint64)) {
				if p.RetentionAt == 0 {
					p.RetentionAt = svc.dueAt(p)
				}
				if p.RetentionAt <= now {
					due = append(due, p.ID)
				} else {
					next = min(next, p.RetentionAt)
				}
			}
			if next != state.Never {
				svc.timers.Set(page, next)
			}
		}
	})
	return due
}

func (svc *Service) listDue(p *state.Partition) {
	if !p.RetentionDue {
		p.RetentionDue = true
		svc.Due = append(svc.Due, p.ID)
	}
}

// Appended is Watch after a push of n messages. They cannot expire before an older one, so if a timer is about to fire
// for that, it spares the cache misses.
func (svc *Service) Appended(p *state.Partition, n int) {
	soon := p.RetentionAt != 0 && p.RetentionAt < p.LastPush+state.Minute
	if !soon || p.Retained() == int64(n) {
		svc.Watch(p)
	}
}

// Watch sets the timer of a partition, which may be a view. It must be called when the partition is created, emptied or
// offloaded, and after the queue's options change.
func (svc *Service) Watch(p *state.Partition) {
	if !p.Listed {
		svc.deadLetters[p.Queue] = true
		svc.watchDeadLetters(p.Queue)
		return
	}
	due := svc.dueAt(p)
	if due < cmp.Or(p.RetentionAt, state.Never) {
		p.RetentionAt = due
		page, _ := state.PageOf(p.ID)
		svc.timers.Set(page, due)
	}
}

// dueAt returns when a round must next examine a partition, or Never.
func (svc *Service) dueAt(p *state.Partition) int64 {
	if !p.Listed || p.Queue.Name == state.TimersQueue { // package timer removes its partitions
		return state.Never
	}
	if !p.Empty() {
		return svc.retainDue(p)
	}
	return min(svc.retainDue(p), svc.cleanupDue(p))
}

// retainDue returns the earliest time at which messages or ids of a partition may expire, or
// Never.
func (svc *Service) retainDue(p *state.Partition) int64 {
	due := state.Never
	if !p.Empty() && !p.HoldsLinks() && !p.HoldsJournals() {
		if at, known := p.TimeInTail(p.Start); known && len(p.Cold()) == 0 {
			p.Oldest = at
		}
		p.Oldest = max(p.Oldest, p.Created)
		limits := state.RetentionOf(&p.Queue.Options)
		if limits.Any > 0 {
			due = p.Oldest + limits.Any + 1
		}
		if limits.Completed > 0 && !p.RetentionBlocked {
			due = min(due, p.Oldest+limits.Completed+1)
		}
	}
	if start := p.LocalStart(); start > 0 && len(p.Runs()) > 0 && p.Runs()[0].Last < start { // test start first, because the runs are rarely in the CPU cache
		gone := p.Runs()[0].LastTime + svc.store.IDWindow(p) + 1
		if kept, until := p.NeededIDs(svc.engine.Now()); p.Runs()[0].Last >= kept {
			gone = max(gone, until)
		}
		due = min(due, gone)
	}
	return due
}

// Run does one round of retention for the listed partitions, in short holds of the lock. A long round rests between
// them, and is late once it has lasted half an interval.
func (svc *Service) Run() {
	svc.running.Lock()
	defer svc.running.Unlock()
	svc.engine.Wheel.Tick(engine.TaskRetention)
	held, began := false, int64(0)
	svc.engine.LockedFor(engine.TaskRetention, func() { held, began = svc.state.Held(), svc.engine.Now() })
	defer svc.engine.LockedFor(engine.TaskRetention, func() { svc.store.Merger.NoteRetention(began) })
	if held {
		return
	}
	svc.watchAll()
	svc.expireDeadLetters()
	var due []queend.PartitionID
	var queues []*state.Queue
	svc.engine.LockedFor(engine.TaskRetention, func() {
		queues = slices.Collect(maps.Keys(svc.groups))
		clear(svc.groups)
		if pending, _ := svc.state.SpoolPartitions(); pending != nil {
			svc.Watch(pending) // the drain moves its start, which sets no timer for the ids
		}
	})
	slices.SortFunc(queues, state.CompareQueues)
	for _, q := range queues {
		svc.listBlocked(q)
	}
	svc.engine.LockedFor(engine.TaskRetention, func() {
		for _, q := range slices.SortedFunc(maps.Keys(svc.deadLetters), state.CompareQueues) {
			if q.DeadLetterPartition != nil {
				svc.listDue(q.DeadLetterPartition)
			}
		}
		clear(svc.deadLetters)
		due, svc.Due = svc.Due, nil
	})
	slices.Sort(due)

	var failed error
	late := svc.store.After(svc.engine.Config.RetentionMS * state.Millisecond / 2)
	pacer := svc.store.NewPacer(engine.TaskRetention, store.Share, late)
	retain := func(ids []queend.PartitionID) {
		for step := range slices.Chunk(ids, retainStep) {
			failed = cmp.Or(failed, svc.retainStep(step))
			if len(step) == retainStep {
				pacer.Rest(0)
			}
		}
	}
	pages := svc.takeDuePages()
	retain(slices.Compact(due))
	for some := range slices.Chunk(pages, pageStep) {
		if !svc.engine.Tasks.Stopping() {
			retain(svc.dueIn(some))
		}
	}
	svc.engine.Tasks.Report(engine.TaskRetention, failed)
}

// watchAll sets the timers of all partitions in the first round, so that the start need not wait for that.
func (svc *Service) watchAll() {
	if svc.watchesAll {
		return
	}
	svc.watchesAll = true
	pacer := svc.store.NewPacer(engine.TaskRetention, store.Share, nil)
	svc.engine.LockedFor(engine.TaskRetention, func() {
		seen := 0
		for p := range svc.state.Partitions.AllViews() {
			svc.review(p)
			seen++
			if seen%(pageStep*state.PageSize) != 0 {
				continue
			}
			svc.engine.Unlocked(func() { pacer.Rest(0) })
			if svc.engine.Tasks.Stopping() {
				return
			}
		}
	})
}

// listBlocked lists the partitions of a queue whose retention a group has held back.
func (svc *Service) listBlocked(q *state.Queue) {
	pacer := svc.store.NewPacer(engine.TaskRetention, store.Share, nil)
	for walk, more := q.Walk(), true; more && !svc.engine.Tasks.Stopping(); {
		svc.engine.LockedFor(engine.TaskRetention, func() {
			for p := range svc.state.Partitions.Views(slices.Values(walk.Next(pageStep * state.PageSize))) {
				if p.RetentionBlocked {
					svc.listDue(p)
				}
			}
			more = !walk.Done()
		})
		if more {
			pacer.Rest(0)
		}
	}
}
