package ephemeral

import "cmp"

// place is that of a parked pop. The pops of one group for one partition, or for all, form a line. A new message
// wakes only the first of each line, and a pop that ends wakes the next if it has left something.
type place struct {
	queue     uint64
	partition string
	group     uint64
	ticket    uint64 // a pop that is woken in vain keeps it, and so its turn
	poll      *Poll
}

func (a place) before(b place) bool {
	if a.queue != b.queue {
		return a.queue < b.queue
	}
	return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.group, b.group), cmp.Compare(a.ticket, b.ticket)) < 0
}

func wakesFirst(a, b *Poll) bool {
	return a.wakeAt < b.wakeAt || a.wakeAt == b.wakeAt && a.ticket < b.ticket
}

func (p *Poll) place() place { return place{p.queue.id, p.request.Partition, p.group.id, p.ticket, p} }

// park makes a pop wait until there are messages for it, or until a time.
func (svc *Service) park(p *Poll, until int64) {
	p.parked, p.wakeAt = true, until
	svc.lines.Set(p.place())
	svc.deadlines.Set(p)
	svc.tickBy(until)
}

func (svc *Service) unpark(p *Poll) {
	if p.parked {
		p.parked = false
		svc.lines.Delete(p.place())
		svc.deadlines.Delete(p)
	}
}

func (svc *Service) wake(p *Poll) {
	svc.unpark(p)
	p.onWake()
}

// firstParked returns the first pop of a queue at or after a place. Its poll is nil if there is none.
func (svc *Service) firstParked(q *queue, partition string, group uint64) (first place) {
	if q.polls > 0 {
		svc.lines.Ascend(place{queue: q.id, partition: partition, group: group}, func(at place) bool {
			if at.queue == q.id {
				first = at
			}
			return false
		})
	}
	return first
}

// firstInLine returns nil if the line is empty.
func (svc *Service) firstInLine(q *queue, partition string, g *group) *Poll {
	if at := svc.firstParked(q, partition, g.id); at.partition == partition && at.group == g.id {
		return at.poll
	}
	return nil
}

func (svc *Service) wakeFirst(q *queue, partition string, g *group) {
	if p := svc.firstInLine(q, partition, g); p != nil {
		svc.wake(p)
	}
}

// wakeGroups is wakeFirst for every group. It may release the lock.
func (svc *Service) wakeGroups(q *queue, partition string) {
	at := svc.firstParked(q, partition, 0)
	for ; at.poll != nil && at.partition == partition; at = svc.firstParked(q, partition, at.group+1) {
		svc.wake(at.poll)
		svc.yield(1)
	}
}

// wakeLines wakes the first pop of every line of a queue. It takes the lock.
func (svc *Service) wakeLines(key string) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	q, found := svc.queues.Get(key)
	if !found {
		return
	}
	for at := svc.firstParked(q, "", 0); at.poll != nil; at = svc.firstParked(q, at.partition, at.group+1) {
		svc.wake(at.poll)
		svc.yield(1)
	}
}

// wakeRemoved wakes all pops of a queue that has been removed. It may release the lock.
func (svc *Service) wakeRemoved(q *queue) {
	for at := svc.firstParked(q, "", 0); at.poll != nil; at = svc.firstParked(q, "", 0) {
		svc.wake(at.poll)
		svc.yield(1)
	}
}

// wakeIfClosed wakes all pops if none may wait. It may release the lock.
func (svc *Service) wakeIfClosed() {
	for (svc.off || svc.stopping) && svc.deadlines.Len() > 0 {
		p, _ := svc.deadlines.Min()
		svc.wake(p)
		svc.yield(1)
	}
}

// StopWaiting ends every waiting pop, and keeps new ones from waiting.
func (svc *Service) StopWaiting() {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.stopping = true
	svc.wakeIfClosed()
}
