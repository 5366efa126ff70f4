package broker

import (
	"cmp"
	"slices"
	"sync"

	"queend"
	"queend/sched"
)

// Retention moves the start of partitions up (R90-R92), lets them forget ids
// that are too old to matter (R85) and removes partitions that nobody uses
// (R94). A partition is looked at when an entry of the wheel says that
// something may be due, or when what held it back has moved; never just
// because a cycle came by.

// retention is what the next round looks at; under the broker's lock.
type retention struct {
	running sync.Mutex // held during a round

	expiryTimer  uint8 // A: a partition whose messages may have expired
	cleanupTimer uint8 // A: a partition that may have been idle for long enough (R94)

	due         []*partition
	idle        []*partition    // may have been idle for long enough
	groups      map[*queue]bool // a group came or went: blocked ones may be free
	deadLetters map[*queue]bool // dead letters changed
}

// retainStep is how many partitions one hold of the lock, and one record,
// deals with.
const retainStep = 256

// partitionChanging lists a partition that a group holds back, because the change may
// be that this group has moved on.
func (b *Broker) partitionChanging(p *partition) {
	if p.retentionBlocked {
		b.listDue(p)
	}
}

// groupsChanged notes that a group of a queue was added, changed or removed.
func (b *Broker) groupsChanged(q *queue) { b.retention.groups[q] = true }

// deadLettersChanged notes that a dead letter of a queue was added or removed.
func (b *Broker) deadLettersChanged(q *queue) { b.retention.deadLetters[q] = true }

// optionsChanged sets the timers of a queue's partitions for its new limits.
func (b *Broker) optionsChanged(q *queue) { b.startSweep(q, q, b.watchRetention) }

func (b *Broker) onRetentionTimer(_ int64, k sched.Key) {
	p := b.state.partitions.get(queend.PartitionID(k.A))
	switch {
	case p == nil:
	case k.Kind == b.retention.cleanupTimer:
		b.retention.idle = append(b.retention.idle, p)
	default:
		if p.retentionAt <= b.now() {
			p.retentionAt = 0
		}
		b.listDue(p)
	}
}

func (b *Broker) listDue(p *partition) {
	if !p.retentionDue {
		p.retentionDue = true
		b.retention.due = append(b.retention.due, p)
	}
}

// watchRetention sees to it that the wheel looks at a partition in time. It
// is called when messages came and when options changed.
func (b *Broker) watchRetention(p *partition) {
	if p.ordinal < 0 {
		b.retention.deadLetters[p.queue] = true
		return
	}
	if !p.cleanupArmed && !b.cfg.CleanupOff {
		p.cleanupArmed = true
		b.schedule(b.idleUntil(p), sched.Key{Kind: b.retention.cleanupTimer, A: uint64(p.id)})
	}
	due := b.retainDue(p)
	if due == never || p.retentionAt != 0 && p.retentionAt <= due {
		return
	}
	p.retentionAt = due
	b.schedule(due, sched.Key{Kind: b.retention.expiryTimer, A: uint64(p.id)})
}

// retainDue is the earliest instant at which retention may have something to
// do with a partition; never when nothing is in sight.
func (b *Broker) retainDue(p *partition) int64 {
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
		gone := p.runs()[0].LastTime + b.idWindow(p) + 1
		if kept, until := p.leasedIDs(b.now()); p.runs()[0].Last >= kept {
			gone = max(gone, until)
		}
		due = min(due, gone)
	}
	return due
}

// retain does one round: everything that is due now, in bounded steps.
func (b *Broker) retain() {
	b.retention.running.Lock()
	defer b.retention.running.Unlock()
	b.Tick()
	var due, idle []*partition
	var queues []*queue
	b.locked(func() {
		r := &b.retention
		for q := range r.groups {
			queues = append(queues, q)
		}
		clear(r.groups)
	})
	for _, q := range queues {
		b.listBlocked(q)
	}
	b.locked(func() {
		r := &b.retention
		for q := range r.deadLetters {
			if q.deadLetterPartition != nil {
				b.listDue(q.deadLetterPartition)
			}
		}
		clear(r.deadLetters)
		due, idle = r.due, r.idle
		r.due, r.idle = nil, nil
	})
	var failed error
	for step := range slices.Chunk(due, retainStep) {
		failed = cmp.Or(failed, b.retainStep(step))
	}
	b.report(jobRetention, failed)
	for step := range slices.Chunk(idle, retainStep) {
		b.cleanUp(step)
	}
}

// listBlocked lists the partitions of a queue that a group held back.
func (b *Broker) listBlocked(q *queue) {
	for i, more := 0, true; more; {
		b.locked(func() {
			for range retainStep {
				if more = i < len(q.order); !more {
					return
				}
				if p := b.state.partitions.get(q.order[i]); p != nil && p.retentionBlocked {
					b.listDue(p)
				}
				i++
			}
		})
	}
}
