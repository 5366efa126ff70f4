package broker

import (
	"slices"

	"queend"
)

// laneRef is one row of a lease.
type laneRef struct {
	p *partition
	g *group
}

// maybeLeased returns partitions among which are all that the group has a lease on. It
// searches the leases or the queue, whichever is shorter.
func (b *Broker) maybeLeased(g *group) (parts []*partition) {
	if len(g.q.order) <= len(b.delivery.leases) {
		return b.state.partitionsAt(g.q, 0, len(g.q.order))
	}
	for _, lanes := range b.delivery.leases {
		for _, l := range lanes {
			if l.g == g {
				parts = append(parts, l.p)
			}
		}
	}
	return parts
}

// forgetLeases ends the leases on a partition that goes.
func (b *Broker) forgetLeases(p *partition) {
	for r := range p.rows.all() {
		if g := b.state.groups[r.group]; g != nil && r.lane != nil {
			b.leaseDropped(p, g, r)
		}
	}
}

func (b *Broker) leaseHeld(p *partition, g *group, r *row) {
	if !b.live {
		return
	}
	b.delivery.leases[r.lane.lease] = append(b.delivery.leases[r.lane.lease], laneRef{p, g})
}

func (b *Broker) leaseDropped(p *partition, g *group, r *row) {
	if !b.live || r.lane.lease.IsZero() {
		return
	}
	lease := r.lane.lease
	rest := slices.DeleteFunc(b.delivery.leases[lease], func(x laneRef) bool { return x.p == p && x.g == g })
	if len(rest) == 0 {
		delete(b.delivery.leases, lease)
	} else {
		b.delivery.leases[lease] = rest
	}
}

// leaseLanes returns the rows that hold a lease, dead or alive. The slice is
// the index's own.
func (b *Broker) leaseLanes(lease queend.ID) []laneRef { return b.delivery.leases[lease] }
