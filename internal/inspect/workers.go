package inspect

import (
	"cmp"
	"context"
	"net/netip"

	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// workerMemory is how long a worker stays in the list after its last pop, unless it holds a lease.
const workerMemory = state.Hour

// Worker is one worker of one group on one queue.
type Worker struct {
	Queue, Group string
	delivery.Caller
	LastPoll    int64 // 0 if it has not popped since the broker started
	Waiting     int   // long polls
	Leases      int   // jobs and ordered partitions under its live leases
	OldestLease int64 // when the first of them began, or 0
	Expired     int64 // leases that it has let expire
}

func byWorker(x, y *Worker) bool {
	return cmp.Or(cmp.Compare(x.Queue, y.Queue), cmp.Compare(x.Group, y.Group), cmp.Compare(x.Worker, y.Worker),
		x.Identity().Address.Compare(y.Identity().Address)) < 0
}

// Workers returns a page of the workers that wait, hold a lease or have popped lately, in the order
// of queue, group and name, and the After of the next page or "". A worker that pops by discovery
// is listed on every queue that it could get messages from.
func (svc *Service) Workers(ctx context.Context, q WorkQuery) (rows []*Worker, nextAfter string, err error) {
	q.scope = engine.ScopeOf(ctx)
	if err := svc.checkFilters(ctx, &q); err != nil {
		return nil, "", err
	}
	list := workerList{query: &q, page: newFirstRows(q.Limit, byWorker)}
	if q.After != "" {
		b, err := parseBookmark(q.After, "workers", 4)
		if err != nil {
			return nil, "", err
		}
		address, _ := netip.ParseAddr(b.Strings[3]) //nolint:errcheck // the text of the zero address does not parse, and gives it
		list.page.after = &Worker{Queue: b.Strings[0], Group: b.Strings[1], Caller: delivery.Caller{Worker: b.Strings[2], Address: address}}
	}
	svc.engine.Locked(func() { list.addPolls(&pacer{svc: svc, now: svc.engine.Now()}) })
	svc.eachLease(&q, func(g *state.Group, lease *Lease) {
		if row := list.row(g, lease.Holder); row != nil {
			if lease.Jobs {
				row.Leases += int(lease.Messages)
			} else {
				row.Leases++
			}
			row.OldestLease = min(cmp.Or(row.OldestLease, state.Never), lease.Since)
		}
	})
	if list.page.more {
		last := list.page.last
		nextAfter = bookmark{"workers", 0, []string{last.Queue, last.Group, last.Worker, last.Address.String()}}.String()
	}
	return list.page.rows(), nextAfter, svc.engine.AwaitAll(ctx)
}

// workerList adds up the rows of Workers.
type workerList struct {
	query *WorkQuery
	page  *firstRows[Worker]
	key   Worker
}

// row returns the row of a worker, or nil if it is not on the page.
func (l *workerList) row(g *state.Group, c delivery.Caller) *Worker {
	if g == nil || !l.query.covers(g) {
		return nil
	}
	l.key = Worker{Queue: g.Queue.Name, Group: g.Name, Caller: c}
	return l.page.offer(&l.key)
}

// addPolls adds the past pops and the long polls. The caller holds the lock.
func (l *workerList) addPolls(pace *pacer) {
	waiting := map[*delivery.Worker]int{}
	for w := range pace.svc.delivery.WaitingWorkers() {
		waiting[w]++
		pace.step(1)
	}
	for _, w := range pace.svc.delivery.Workers() {
		if pace.now-w.LastPoll < workerMemory {
			l.add(w, waiting[w], pace)
			delete(waiting, w)
		}
	}
	for w, polls := range waiting { // these still wait, but newer workers have pushed them out of the list
		l.add(w, polls, pace)
	}
}

// add adds what was observed of a worker to the row of its group, or of each group of its label.
func (l *workerList) add(w *delivery.Worker, polls int, pace *pacer) {
	addTo := func(g *state.Group) {
		if row := l.row(g, w.Caller); row != nil {
			if w.LastPoll > row.LastPoll {
				row.Caller, row.LastPoll = w.Caller, w.LastPoll
			}
			row.Waiting += polls
			row.Expired += w.Expired
		}
		pace.step(1)
	}
	if w.Label == nil {
		addTo(pace.svc.state.Groups[w.Group])
		return
	}
	label := delivery.OfLabel(w.Label)
	for i := 0; i < len(label.Groups); i++ { // the slice may change in each step
		addTo(label.Groups[i])
	}
}
