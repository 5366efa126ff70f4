package broker

import (
	"queend"
	"queend/sched"
)

// dispatcher decides which partitions are ready for which group, and wakes the requests that
// wait for them. The state lock guards it. All of it is derived from the state and rebuilt
// after a restart, and a pop checks everything that it takes from here against the state.
type dispatcher struct {
	*engine
	store *storage

	leases   map[queend.ID][]groupPartition
	waiters  map[uint64]*waiter // by arrival
	arrivals uint64
	fetches  fetchWaiters
	closing  bool // no request may park any more

	readinessTimer uint8 // A: ordinal of a partition, B: group
	deadlineTimer  uint8 // A: arrival of a waiter whose time is over
	wakeTimer      uint8 // A: arrival of a waiter that must try again
}

// newDispatcher returns a dispatcher.
func newDispatcher(e *engine, st *storage) *dispatcher {
	d := &dispatcher{
		engine: e, store: st,
		leases: map[queend.ID][]groupPartition{}, waiters: map[uint64]*waiter{},
	}
	d.readinessTimer = e.registerTimer(d.onReadinessTimer)
	d.deadlineTimer, d.wakeTimer = e.registerTimer(d.onWaiterTimer), e.registerTimer(d.onWaiterTimer)
	return d
}

// groupDelivery is what is derived per group.
type groupDelivery struct {
	ready   readyQueue
	alarms  alarms                               // the wheel looks at the lane then or earlier
	hints   map[queend.PartitionID]readinessHint // what pops read about lanes that wait
	waiters waitList                             // pops of the whole queue
	pinned  map[string]*waitList
	labels  []*label
	ackRate ackRate
	damaged map[queend.PartitionID]error // lanes that cannot be read for damage
}

// arm has the wheel look at a lane at the latest at due. One that was deleted
// meanwhile needs no look.
func (d *dispatcher) arm(p *partition, g *group, due int64) {
	if p.ordinal >= 0 && deliveryOf(g).alarms.set(p.ordinal, due) {
		d.schedule(due, sched.Key{Kind: d.readinessTimer, A: uint64(p.ordinal), B: uint64(g.id)})
	}
}

// deliveryOf returns the delivery state of a group.
func deliveryOf(g *group) *groupDelivery {
	if g.local == nil {
		g.local = new(groupDelivery)
	}
	return g.local.(*groupDelivery)
}

// onReadinessTimer examines a partition whose lease or delay may have ended. This is
// where a lease expires: no event is written, the partition just becomes ready again.
func (d *dispatcher) onReadinessTimer(now int64, k sched.Key) {
	g := d.state.groups[queend.GroupID(k.B)]
	if g == nil || !deliveryOf(g).alarms.fire(int32(k.A), now) {
		return
	}
	if p := d.state.partitions.get(g.queue.order[k.A]); p != nil {
		d.updateReadiness(p, g)
	}
}

// countWaiting counts the parked pops, the parked fetches and the leases, expired ones included.
func (d *dispatcher) countWaiting() (pops, fetches, leases int) {
	for _, w := range d.waiters {
		if w.parked != nil {
			pops++
		}
	}
	return pops, d.fetches.count(), len(d.leases)
}
