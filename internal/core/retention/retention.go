// Package retention removes expired messages (R90 to R92), ids that are too old for duplicate
// detection and acks (R85), expired dead letters, and idle partitions (R94).
//
// A round examines only listed partitions. A partition is listed when its timer fires, or when a
// group that held it back has moved, and a change of a queue's groups or options walks that queue.
// Removing messages only logs a new first offset; the store frees their bytes in a later merge.
package retention

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"queend"
	"queend/internal/core/engine"
	"queend/internal/core/loss"
	"queend/internal/core/state"
	"queend/internal/core/store"
	"queend/sched"
)

// Service holds the work of the next round. Apart from running, the state lock guards it.
type Service struct {
	*engine.Engine
	store  *store.Store
	losses *loss.Counter

	running    sync.Mutex      // held during a round
	lookup     *store.IDLookup // running guards it
	unfinished bool            // the last step has stopped among many open jobs; running guards it

	Due         []queend.PartitionID  // partitions that may have expired messages
	idle        []queend.PartitionID  // partitions that may have been idle for long enough to be removed
	groups      map[*state.Queue]bool // queues with a changed group, which may no longer hold back retention
	deadLetters map[*state.Queue]bool // queues whose dead letters were added or removed
	expiring    map[*state.Queue]bool // queues that may have dead letters with a time limit

	// expiries has the partitions by RetentionAt. In the engine's wheel, each would wake a goroutine for nothing.
	expiries     *sched.Wheel
	cleanupTimer uint8 // adds the partition in Key.A to idle (R94)
}

// New returns a Service.
func New(e *engine.Engine, st *store.Store, losses *loss.Counter) *Service {
	svc := &Service{
		Engine: e, store: st, losses: losses, lookup: st.NewTolerantLookup().For(engine.JobRetention),
		groups: map[*state.Queue]bool{}, deadLetters: map[*state.Queue]bool{}, expiring: map[*state.Queue]bool{},
	}
	svc.expiries, svc.cleanupTimer = sched.New(0), e.RegisterTimer(svc.onCleanupTimer)
	return svc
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
func (svc *Service) GroupsChanged(q *state.Queue) { svc.groups[q] = true }

// DeadLettersChanged notes that a dead letter of a queue was added or removed.
func (svc *Service) DeadLettersChanged(q *state.Queue) { svc.deadLetters[q] = true }

// OptionsChanged sets the timers of a queue's partitions for its new limits.
func (svc *Service) OptionsChanged(q *state.Queue) {
	svc.watchDeadLetters(q)
	svc.StartSweep(q, q, func(p *state.Partition) {
		p.CleanupArmed = false
		svc.Watch(p)
	})
}

func (svc *Service) onCleanupTimer(_ int64, k sched.Key) {
	svc.idle = append(svc.idle, queend.PartitionID(k.A))
}

// expiryStep is about how many timers takeExpired fires in one hold of the lock.
const expiryStep = 16384

// takeExpired appends the partitions whose timers are due.
func (svc *Service) takeExpired(due []queend.PartitionID) []queend.PartitionID {
	for more := true; more; {
		svc.LockedFor(engine.JobRetention, func() {
			now, enough := svc.Now(), len(due)+expiryStep
			for more && len(due) < enough {
				next, found := svc.expiries.Next()
				until := min(next+state.Second/10, now)
				svc.expiries.Due(until, func(_ int64, k sched.Key) { due = append(due, queend.PartitionID(k.A)) })
				more = found && until < now
			}
		})
	}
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

// Watch sets the timers of a partition. It must be called after offloading, and after the queue's options change.
func (svc *Service) Watch(p *state.Partition) {
	if p.Ordinal < 0 {
		svc.deadLetters[p.Queue] = true
		svc.watchDeadLetters(p.Queue)
		return
	}
	if p.Queue.Name == state.TimersQueue {
		return // package timer removes its partitions
	}
	if !p.CleanupArmed && svc.idleUntil(p) != state.Never {
		p.CleanupArmed = true
		svc.Schedule(svc.idleUntil(p), sched.Key{Kind: svc.cleanupTimer, A: uint64(p.ID)})
	}
	due := svc.retainDue(p)
	if due == state.Never || p.RetentionAt != 0 && p.RetentionAt <= due {
		return
	}
	p.RetentionAt = due
	svc.expiries.Add(due, sched.Key{A: uint64(p.ID)})
}

// retainDue returns the earliest time at which messages or ids of a partition may expire, or
// Never.
func (svc *Service) retainDue(p *state.Partition) int64 {
	due := state.Never
	if !p.Empty() {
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
		if kept, until := p.LeasedIDs(svc.Now()); p.Runs()[0].Last >= kept {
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
	svc.Tick(engine.JobRetention)
	held, began := false, int64(0)
	svc.LockedFor(engine.JobRetention, func() { held, began = svc.State.Held(), svc.Now() })
	defer svc.LockedFor(engine.JobRetention, func() { svc.store.NoteRetention(began) })
	if held {
		return
	}
	svc.expireDeadLetters()
	var due, idle []queend.PartitionID
	var queues []*state.Queue
	svc.LockedFor(engine.JobRetention, func() {
		queues = slices.Collect(maps.Keys(svc.groups))
		clear(svc.groups)
		if pending, _ := svc.State.SpoolPartitions(); pending != nil {
			svc.Watch(pending) // the drain moves its start, which sets no timer for the ids
		}
	})
	slices.SortFunc(queues, state.CompareQueues)
	for _, q := range queues {
		svc.listBlocked(q)
	}
	svc.LockedFor(engine.JobRetention, func() {
		for _, q := range slices.SortedFunc(maps.Keys(svc.deadLetters), state.CompareQueues) {
			if q.DeadLetterPartition != nil {
				svc.listDue(q.DeadLetterPartition)
			}
		}
		clear(svc.deadLetters)
		due, idle = svc.Due, svc.idle
		svc.Due, svc.idle = nil, nil
	})
	due = svc.takeExpired(due)
	slices.Sort(due) // neighbours share pages of memory and of files
	due = slices.Compact(due)

	var failed error
	late := svc.store.After(svc.Config.RetentionMS * state.Millisecond / 2)
	pacer := svc.store.NewPacer(engine.JobRetention, store.Share, late)
	for step := range slices.Chunk(due, retainStep) {
		failed = cmp.Or(failed, svc.retainStep(step))
		if len(step) == retainStep {
			pacer.Rest(0)
		}
	}
	svc.Report(engine.JobRetention, failed)
	slices.Sort(idle)
	for step := range slices.Chunk(slices.Compact(idle), retainStep) {
		if svc.cleanUp(step); len(step) == retainStep {
			pacer.Rest(0)
		}
	}
}

// listBlocked lists the partitions of a queue whose retention a group has held back.
func (svc *Service) listBlocked(q *state.Queue) {
	for from, more := 0, true; more; from += retainStep {
		svc.LockedFor(engine.JobRetention, func() {
			for _, p := range svc.State.PartitionsAt(q, from, from+retainStep) {
				if p.RetentionBlocked {
					svc.listDue(p)
				}
			}
			more = from+retainStep < len(q.Order)
		})
	}
}
