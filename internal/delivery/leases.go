package delivery

import (
	"slices"

	"queend"
	"queend/internal/state"
)

// GroupPartition is one row of a lease.
type GroupPartition struct {
	Partition *state.Partition
	Group     *state.Group
}

// maybeLeased returns partitions among which are all that the group has a lease on. It
// searches the leases or the queue, whichever is shorter.
func (d *Dispatcher) maybeLeased(g *state.Group) (parts []*state.Partition) {
	if len(g.Queue.Order) <= len(d.leases) {
		return d.State.PartitionsAt(g.Queue, 0, len(g.Queue.Order))
	}
	for _, lanes := range d.leases {
		for _, l := range lanes {
			if l.Group == g {
				parts = append(parts, l.Partition)
			}
		}
	}
	return parts
}

// PartitionRemoving ends the leases on a partition that goes.
func (d *Dispatcher) PartitionRemoving(p *state.Partition) {
	for cur := range p.Cursors.All() {
		if g := d.State.Groups[cur.Group]; g != nil {
			d.leaseDropped(p, g, cur)
		}
	}
}

func (d *Dispatcher) leaseHeld(p *state.Partition, g *state.Group, cur *state.Cursor) {
	if cur.HasLease() {
		d.leases[cur.Inflight.Lease] = append(d.leases[cur.Inflight.Lease], GroupPartition{p, g})
	}
}

func (d *Dispatcher) leaseDropped(p *state.Partition, g *state.Group, cur *state.Cursor) {
	if !cur.HasLease() {
		return
	}
	lease := cur.Inflight.Lease
	rest := slices.DeleteFunc(d.leases[lease], func(x GroupPartition) bool { return x.Partition == p && x.Group == g })
	if len(rest) == 0 {
		delete(d.leases, lease)
	} else {
		d.leases[lease] = rest
	}
}

// LeasedBy returns the rows that hold a lease, dead or alive. The slice is
// the index's own.
func (d *Dispatcher) LeasedBy(lease queend.ID) []GroupPartition { return d.leases[lease] }
