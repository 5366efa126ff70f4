package broker

import (
	"slices"

	"queend"
)

// groupPartition is one row of a lease.
type groupPartition struct {
	partition *partition
	group     *group
}

// maybeLeased returns partitions among which are all that the group has a lease on. It
// searches the leases or the queue, whichever is shorter.
func (b *Broker) maybeLeased(g *group) (parts []*partition) {
	if len(g.queue.order) <= len(b.delivery.leases) {
		return b.state.partitionsAt(g.queue, 0, len(g.queue.order))
	}
	for _, lanes := range b.delivery.leases {
		for _, l := range lanes {
			if l.group == g {
				parts = append(parts, l.partition)
			}
		}
	}
	return parts
}

// forgetLeases ends the leases on a partition that goes.
func (b *Broker) forgetLeases(p *partition) {
	for cur := range p.cursors.all() {
		if g := b.state.groups[cur.group]; g != nil {
			b.leaseDropped(p, g, cur)
		}
	}
}

func (b *Broker) leaseHeld(p *partition, g *group, cur *cursor) {
	if cur.hasLease() {
		b.delivery.leases[cur.inflight.lease] = append(b.delivery.leases[cur.inflight.lease], groupPartition{p, g})
	}
}

func (b *Broker) leaseDropped(p *partition, g *group, cur *cursor) {
	if !cur.hasLease() {
		return
	}
	lease := cur.inflight.lease
	rest := slices.DeleteFunc(b.delivery.leases[lease], func(x groupPartition) bool { return x.partition == p && x.group == g })
	if len(rest) == 0 {
		delete(b.delivery.leases, lease)
	} else {
		b.delivery.leases[lease] = rest
	}
}

// leasedBy returns the rows that hold a lease, dead or alive. The slice is
// the index's own.
func (b *Broker) leasedBy(lease queend.ID) []groupPartition { return b.delivery.leases[lease] }
