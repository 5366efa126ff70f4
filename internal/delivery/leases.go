package delivery

import (
	"slices"

	"queend"
	"queend/internal/state"
)

// GroupPartition is one group on one partition, which is the unit that a lease holds.
type GroupPartition struct {
	Partition *state.Partition
	Group     *state.Group
}

// maybeLeased returns a superset of the partitions on which a group has a lease. It searches the
// leases or the queue, whichever is smaller.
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

// PartitionRemoving ends the leases on a partition that is being deleted.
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

// LeasedBy returns what a lease holds, even if it has expired. The slice is valid until the next
// commit.
func (d *Dispatcher) LeasedBy(lease queend.ID) []GroupPartition { return d.leases[lease] }
