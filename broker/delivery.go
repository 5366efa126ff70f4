package broker

import (
	"queend"
	"queend/sched"
)

// delivery is everything derived from the state that decides who gets what
// next. Boot rebuilds it; nothing in it is trusted over the state.
type delivery struct {
	leases    map[queend.ID][]groupPartition
	waiters   map[uint64]*waiter
	arrivals  uint64
	nextTimer int64 // the wheel's driver sleeps no longer than until then
	stopping  bool
	fetches   fetchWaiters
	sweeps    sweeps

	unindexed []*partition // whose tails may have ids that are not indexed, see indexStep
}

// queueDelivery is what is derived per queue.
type queueDelivery struct {
	traffic queueTraffic
	sweep   *sweep // of its retention, while that is unfinished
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
	sweep   *sweep                       // while it is unfinished, the ring may lack ready partitions
}

func newDelivery() delivery {
	return delivery{leases: map[queend.ID][]groupPartition{}, waiters: map[uint64]*waiter{}}
}

// arm has the wheel look at a lane at the latest at due. One that was deleted
// meanwhile needs no look.
func (b *Broker) arm(p *partition, g *group, due int64) {
	if p.ordinal >= 0 && g.d.alarms.set(p.ordinal, due) {
		b.schedule(due, sched.Key{Kind: timerReadiness, A: uint64(p.ordinal), B: uint64(g.id)})
	}
}

// fire looks at what an entry of the wheel is about. Entries are hints.
func (b *Broker) fire(now, due int64, k sched.Key) {
	switch k.Kind {
	case timerDeadline:
		if w := b.delivery.waiters[k.A]; w != nil {
			w.expired = true
			w.wake()
		}
	case timerWake:
		if w := b.delivery.waiters[k.A]; w != nil {
			w.wake()
		}
	case timerReadiness:
		g := b.state.groups[queend.GroupID(k.B)]
		if g == nil || !g.d.alarms.fire(int32(k.A), now) {
			return
		}
		if p := b.state.partitions.get(g.queue.order[k.A]); p != nil {
			b.updateReadiness(p, g)
		}
	default:
		b.retentionDue(k)
	}
}
