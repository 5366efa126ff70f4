package broker

import (
	"queend"
	"queend/sched"
)

// delivery is everything derived from the state that decides who gets what
// next. Boot rebuilds it; nothing in it is trusted over the state.
type delivery struct {
	leases   map[queend.ID][]laneRef
	waiters  map[uint64]*waiter
	arrivals uint64
	alarmAt  int64 // the wheel's driver sleeps no longer than until then
	stopping bool
	fetches  fetchLines
	sweeps   sweeps

	unindexed []*partition // whose tails may have ids that are not indexed, see indexStep
}

// queueDelivery is what is derived per queue.
type queueDelivery struct {
	traffic queueTraffic
	sweep   *sweep // of its retention, while that is unfinished
}

// groupDelivery is what is derived per group.
type groupDelivery struct {
	ring    ring
	armed   alarms                       // the wheel looks at the lane then or earlier
	sights  map[queend.PartitionID]sight // what pops read about lanes that wait
	waiters waitList                     // pops of the whole queue
	pinned  map[string]*waitList
	labels  []*label
	speed   ackSpeed
	broken  map[queend.PartitionID]error // lanes that cannot be read for damage
	sweep   *sweep                       // while it is unfinished, the ring may lack ready partitions
}

func newDelivery() delivery {
	return delivery{leases: map[queend.ID][]laneRef{}, waiters: map[uint64]*waiter{}}
}

// arm has the wheel look at a lane at the latest at due. One that was deleted
// meanwhile needs no look.
func (b *Broker) arm(p *partition, g *group, due int64) {
	if p.ord >= 0 && g.d.armed.set(p.ord, due) {
		b.at(due, sched.Key{Kind: wheelLane, A: uint64(p.ord), B: uint64(g.id)})
	}
}

// fire looks at what an entry of the wheel is about. Entries are hints.
func (b *Broker) fire(now, due int64, k sched.Key) {
	switch k.Kind {
	case wheelWaiter:
		if w := b.delivery.waiters[k.A]; w != nil {
			w.expired = true
			w.rouse()
		}
	case wheelFill:
		if w := b.delivery.waiters[k.A]; w != nil {
			w.rouse()
		}
	case wheelLane:
		g := b.state.groups[queend.GroupID(k.B)]
		if g == nil || !g.d.armed.goOff(int32(k.A), now) {
			return
		}
		if p := b.state.partitions.get(g.q.order[k.A]); p != nil {
			b.consider(p, g)
		}
	default:
		b.retentionDue(k)
	}
}
