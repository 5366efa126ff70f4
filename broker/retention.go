package broker

import (
	"cmp"
	"slices"
	"sync"

	"queend"
	"queend/sched"
)

// retentionService holds the work of the next round. Apart from running, the state lock guards it.
type retentionService struct {
	*engine
	store *storage

	running sync.Mutex // held during a round

	due         []*partition    // may have expired messages
	idle        []*partition    // may have been idle for long enough
	groups      map[*queue]bool // a group has changed, so blocked partitions may be free
	deadLetters map[*queue]bool // dead letters were added or removed

	expiryTimer  uint8 // A: a partition for due
	cleanupTimer uint8 // A: a partition for idle (R94)
}

// newRetentionService returns a retentionService.
func newRetentionService(e *engine, st *storage) *retentionService {
	svc := &retentionService{
		engine: e, store: st,
		groups: map[*queue]bool{}, deadLetters: map[*queue]bool{},
	}
	svc.expiryTimer, svc.cleanupTimer = e.registerTimer(svc.onRetentionTimer), e.registerTimer(svc.onRetentionTimer)
	return svc
}

// Retention moves the start of partitions up (R90-R92), lets them forget ids
// that are too old to matter (R85) and removes partitions that nobody uses
// (R94). A partition is looked at when an entry of the wheel says that
// something may be due, or when what held it back has moved; never just
// because a cycle came by.

// retainStep is how many partitions one hold of the lock, and one record,
// deals with.
const retainStep = 256

// partitionChanging lists a partition that a group holds back, because the change may
// be that this group has moved on.
func (svc *retentionService) partitionChanging(p *partition) {
	if p.retentionBlocked {
		svc.listDue(p)
	}
}

// groupsChanged notes that a group of a queue was added, changed or removed.
func (svc *retentionService) groupsChanged(q *queue) { svc.groups[q] = true }

// deadLettersChanged notes that a dead letter of a queue was added or removed.
func (svc *retentionService) deadLettersChanged(q *queue) { svc.deadLetters[q] = true }

// optionsChanged sets the timers of a queue's partitions for its new limits.
func (svc *retentionService) optionsChanged(q *queue) { svc.startSweep(q, q, svc.watchRetention) }

func (svc *retentionService) onRetentionTimer(_ int64, k sched.Key) {
	p := svc.state.partitions.get(queend.PartitionID(k.A))
	switch {
	case p == nil:
	case k.Kind == svc.cleanupTimer:
		svc.idle = append(svc.idle, p)
	default:
		if p.retentionAt <= svc.now() {
			p.retentionAt = 0
		}
		svc.listDue(p)
	}
}

func (svc *retentionService) listDue(p *partition) {
	if !p.retentionDue {
		p.retentionDue = true
		svc.due = append(svc.due, p)
	}
}

// watchRetention sees to it that the wheel looks at a partition in time. It
// is called when messages came and when options changed.
func (svc *retentionService) watchRetention(p *partition) {
	if p.ordinal < 0 {
		svc.deadLetters[p.queue] = true
		return
	}
	if !p.cleanupArmed && !svc.cfg.CleanupOff {
		p.cleanupArmed = true
		svc.schedule(svc.idleUntil(p), sched.Key{Kind: svc.cleanupTimer, A: uint64(p.id)})
	}
	due := svc.retainDue(p)
	if due == never || p.retentionAt != 0 && p.retentionAt <= due {
		return
	}
	p.retentionAt = due
	svc.schedule(due, sched.Key{Kind: svc.expiryTimer, A: uint64(p.id)})
}

// retainDue is the earliest instant at which retention may have something to
// do with a partition; never when nothing is in sight.
func (svc *retentionService) retainDue(p *partition) int64 {
	due := never
	if !p.empty() {
		if at, known := p.timeInTail(p.start); known {
			p.oldest = at
		}
		p.oldest = max(p.oldest, p.created)
		limits := retentionLimits(&p.queue.options)
		for _, limit := range []int64{limits.any, limits.completed} {
			if limit > 0 && !(limit == limits.completed && p.retentionBlocked) {
				due = min(due, p.oldest+limit+1)
			}
		}
	}
	if p.start > 0 && len(p.runs()) > 0 && p.runs()[0].Last < p.start { // runs are far from every cache
		gone := p.runs()[0].LastTime + svc.store.idWindow(p) + 1
		if kept, until := p.leasedIDs(svc.now()); p.runs()[0].Last >= kept {
			gone = max(gone, until)
		}
		due = min(due, gone)
	}
	return due
}

// retain does one round: everything that is due now, in bounded steps.
func (svc *retentionService) retain() {
	svc.running.Lock()
	defer svc.running.Unlock()
	svc.Tick()
	var due, idle []*partition
	var queues []*queue
	svc.locked(func() {
		for q := range svc.groups {
			queues = append(queues, q)
		}
		clear(svc.groups)
	})
	for _, q := range queues {
		svc.listBlocked(q)
	}
	svc.locked(func() {
		for q := range svc.deadLetters {
			if q.deadLetterPartition != nil {
				svc.listDue(q.deadLetterPartition)
			}
		}
		clear(svc.deadLetters)
		due, idle = svc.due, svc.idle
		svc.due, svc.idle = nil, nil
	})
	var failed error
	for step := range slices.Chunk(due, retainStep) {
		failed = cmp.Or(failed, svc.retainStep(step))
	}
	svc.report(jobRetention, failed)
	for step := range slices.Chunk(idle, retainStep) {
		svc.cleanUp(step)
	}
}

// listBlocked lists the partitions of a queue that a group held back.
func (svc *retentionService) listBlocked(q *queue) {
	for i, more := 0, true; more; {
		svc.locked(func() {
			for range retainStep {
				if more = i < len(q.order); !more {
					return
				}
				if p := svc.state.partitions.get(q.order[i]); p != nil && p.retentionBlocked {
					svc.listDue(p)
				}
				i++
			}
		})
	}
}
