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
func (d *dispatcher) maybeLeased(g *group) (parts []*partition) {
	if len(g.queue.order) <= len(d.leases) {
		return d.state.partitionsAt(g.queue, 0, len(g.queue.order))
	}
	for _, lanes := range d.leases {
		for _, l := range lanes {
			if l.group == g {
				parts = append(parts, l.partition)
			}
		}
	}
	return parts
}

// forgetLeases ends the leases on a partition that goes.
func (d *dispatcher) forgetLeases(p *partition) {
	for cur := range p.cursors.all() {
		if g := d.state.groups[cur.group]; g != nil {
			d.leaseDropped(p, g, cur)
		}
	}
}

func (d *dispatcher) leaseHeld(p *partition, g *group, cur *cursor) {
	if cur.hasLease() {
		d.leases[cur.inflight.lease] = append(d.leases[cur.inflight.lease], groupPartition{p, g})
	}
}

func (d *dispatcher) leaseDropped(p *partition, g *group, cur *cursor) {
	if !cur.hasLease() {
		return
	}
	lease := cur.inflight.lease
	rest := slices.DeleteFunc(d.leases[lease], func(x groupPartition) bool { return x.partition == p && x.group == g })
	if len(rest) == 0 {
		delete(d.leases, lease)
	} else {
		d.leases[lease] = rest
	}
}

// leasedBy returns the rows that hold a lease, dead or alive. The slice is
// the index's own.
func (d *dispatcher) leasedBy(lease queend.ID) []groupPartition { return d.leases[lease] }
