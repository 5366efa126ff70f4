package broker

import (
	"context"
	"slices"

	"queend"
)

// Turn carries out operations of many clients on one goroutine, without waiting for
// anything in between, and makes all of them durable at its end. What it answers must
// not leave before End has returned nil.
//
// A turn costs one commit, and no goroutine is woken for each operation: that is what
// makes small requests cheap. It should end within a millisecond or so, for what others append
// meanwhile is committed with it.
type Turn struct {
	b      *Broker
	pushed int64 // bytes, for the write budget
	count  turnCount
	acked  []groupPartition // by its acks
}

// turnCount is what a turn has answered; it counts once that is durable.
type turnCount struct {
	pushes, queued, acks, acked uint64
	pops                        []*popPlan
}

// BeginTurn begins a turn. The caller must end it, and use it on one goroutine at a time.
func (b *Broker) BeginTurn() *Turn {
	b.log.BeginTurn()
	return &Turn{b: b}
}

// End returns when everything that the turn has done is durable. After an error, the
// failure of the log, nothing of it may be answered. A turn that has ended refers to
// nothing, so a request that waits may go on referring to it.
func (t *Turn) End() error {
	defer func() { *t = Turn{} }()
	if err := t.b.log.EndTurn(); err != nil {
		return err
	}
	m := &t.b.meters
	m.pushRequests.Add(t.count.pushes)
	m.pushMessages.Add(t.count.queued)
	m.ackRequests.Add(t.count.acks)
	m.ackMessages.Add(t.count.acked)
	for _, p := range t.count.pops {
		m.popped(p)
	}
	return nil
}

// CanWait reports whether the turn has done acks and nothing else, and no message would
// be delivered later if their answers were: the group has nothing left in their
// partitions, and a parked pop for the next message of each. Such a turn had better
// share the commit of the next push than make it wait behind one of its own.
func (t *Turn) CanWait() (can bool) {
	if len(t.acked) == 0 || t.count.pushes > 0 || len(t.count.pops) > 0 {
		return false
	}
	t.b.locked(func() { can = !slices.ContainsFunc(t.acked, groupPartition.needsItsConsumer) })
	return can
}

// Push is Broker.Push within the turn. Errors are a *Refusal or ErrMustWait.
func (t *Turn) Push(_ context.Context, tenant queend.ID, producer *string, items []PushItem) ([]PushResult, error) {
	b := t.b
	size, err := checkItems(items)
	switch {
	case err != nil:
		return nil, err
	case b.storage.disk.full.Load():
		return nil, b.diskRefusal()
	case len(items) > partItems:
		return nil, ErrMustWait
	}
	lookup := b.newLookup()
	defer lookup.release()
	results := make([]PushResult, len(items))
	ready := false
	b.locked(func() {
		if !b.state.maintenance && b.storage.admit.fits(t.pushed+size) {
			_, ready = b.tryPush(lookup, tenant, producer, items, results, nil, true)
		}
	})
	if !ready {
		return nil, ErrMustWait
	}
	t.pushed += size
	t.count.pushes++
	for i := range results {
		if results[i].Status == PushQueued {
			t.count.queued++
		}
	}
	return results, nil
}

// Ack is Broker.Ack within the turn. The error is ErrMustWait.
func (t *Turn) Ack(_ context.Context, tenant queend.ID, group string, items []AckItem) ([]AckResult, error) {
	a := t.b.newAckPlan(tenant, ackError(items))
	defer a.release()
	results, _ := a.try(orQueueMode(group), items)
	if results == nil {
		return nil, ErrMustWait
	}
	for _, l := range a.order {
		t.acked = append(t.acked, l.groupPartition)
	}
	t.count.acks++
	for i := range results {
		if results[i].Success {
			t.count.acked++
		}
	}
	return results, nil
}

// Pop begins a pop. look is called, from any goroutine and with locks held, when a
// turn should call Next again; it must only take a note of that.
func (t *Turn) Pop(req *PopRequest, onWake func()) (*Poll, error) {
	p, err := t.b.newPopPlan(context.Background(), req)
	if err != nil {
		return nil, err
	}
	p.onWake = onWake
	t.b.locked(p.start)
	return &Poll{p: p, onWake: onWake}, nil
}

// Next looks for messages. done is false when look will be called later. Errors are
// those of Broker.Pop.
func (t *Turn) Next(q *Poll) (res *PopResult, done bool, err error) {
	p := q.p
	if q.disk.Load() != diskIdle {
		return nil, false, nil // woken for something else
	}
	if q.err != nil {
		q.end()
		return nil, true, q.err
	}
	var s step
	t.b.locked(func() {
		if s = p.attempt(); s == stepDone {
			p.finish()
		}
	})
	switch s {
	case stepPark:
		return nil, false, nil
	case stepRead:
		q.disk.Store(diskReads)
		go q.read()
		return nil, false, nil
	}
	p.lookup.release()
	if p.failed != nil {
		return nil, true, p.failed
	}
	p.cacheBatchIDs()
	p.decrypt()
	t.count.pops = append(t.count.pops, p)
	return &p.result, true, nil
}
