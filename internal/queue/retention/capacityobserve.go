package retention

import (
	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// Restore counts the backlogs, once after recovery.
func (svc *Capacity) Restore() {
	for _, q := range svc.state.Queues {
		for svc.QueueChanged(q); svc.engine.Sweeps.Has(svc.backlogs[q]); {
			svc.engine.Sweeps.Continue(svc.backlogs[q])
		}
	}
	svc.markUnread()
}

// QueueChanging detaches the backlog of a queue, which may be about to be deleted.
func (svc *Capacity) QueueChanging(q *state.Queue) {
	svc.countChanged()
	if b := svc.backlogs[q]; b != nil {
		b.stale = b.stale || svc.engine.Sweeps.Has(b)
		svc.engine.Sweeps.Stop(b)
		delete(svc.backlogs, q)
		svc.detached = b
	}
}

// QueueChanged goes on counting the backlog of a queue that has a limit, or begins to.
func (svc *Capacity) QueueChanged(q *state.Queue) {
	b := svc.detached
	svc.detached = nil
	if !q.Options.Limited() {
		return
	}
	if b == nil || b.queue != q {
		b = &backlog{queue: q, shares: map[queend.PartitionID]*share{}, stale: true}
	}
	b.stale = b.stale || q.Options.MaxBytes > 0 && b.Bytes == 0 // bytes are counted only under that limit
	svc.backlogs[q] = b
	svc.update(b)
}

// GroupsChanged notes that a group of a queue was added, changed or removed.
func (svc *Capacity) GroupsChanged(q *state.Queue) {
	if b := svc.backlogs[q]; b != nil {
		b.stale = true
	}
}

// PartitionChanging notes a partition that is about to change. The state reports no end of a
// change, so the partition is counted when the next change begins or the count is needed.
func (svc *Capacity) PartitionChanging(p *state.Partition) {
	if svc.backlogs[p.Queue] != nil {
		svc.countChanged()
		svc.changing = p
	}
}

// Appended notes that a queue has grown, for the next MakeRoom.
func (svc *Capacity) Appended(p *state.Partition) {
	if !p.Queue.Options.DropOldest || !p.Listed {
		return
	}
	if b := svc.backlogs[p.Queue]; b != nil && !b.listed {
		b.listed, svc.overfull = true, append(svc.overfull, b)
	}
}

// update brings a backlog up to date. That of a large queue is complete only when its sweep ends.
func (svc *Capacity) update(b *backlog) {
	svc.countChanged()
	if b.stale {
		b.stale = false
		svc.engine.Sweeps.Start(b, b.queue.Walk(), svc.count)
	}
}

func (svc *Capacity) countChanged() {
	if p := svc.changing; p != nil {
		svc.changing = nil
		svc.count(p)
	}
}

func (svc *Capacity) count(p *state.Partition) {
	b := svc.backlogs[p.Queue]
	if b == nil {
		return
	}
	at := svc.backlogOf(p)
	if at.First < p.End { // its share points to it
		p = svc.state.Partitions.Keep(p)
	}
	b.set(p, at)
}

// backlogOf returns where the backlog of a partition lies. A push cannot wait for the disk, so an
// estimate must do. Unlike a lag, the backlog includes every message from Untouched on,
// whoever it is reserved for, because messages can be removed only from the front.
func (svc *Capacity) backlogOf(p *state.Partition) delivery.Backlog {
	if !p.Listed { // it holds dead letters, or was deleted
		return delivery.Backlog{First: p.End, Untouched: p.End}
	}
	at, _ := svc.delivery.BacklogOf(nil, p)
	return at
}
