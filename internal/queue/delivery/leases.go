package delivery

import (
	"iter"
	"slices"

	"queend"
	"queend/internal/state"
)

// GroupPartition is one group on one partition, which is the unit that a lease holds.
type GroupPartition struct {
	Partition *state.Partition
	Group     *state.Group
}

// lease is an entry of the index of leases.
type lease struct {
	held    []GroupPartition
	holder  *Worker // nil if the lease is from before the last start
	expired bool    // the expiry has been counted in the holder's Expired
	cutTo   int64   // the latest time to which the holder has cut a timeout short, or 0

	examineAt int64 // its deadline in leaseEnds, or state.Never
}

// maybeLeased returns a superset of the partitions on which a group has a lease. It searches the
// leases or the queue, whichever is smaller.
func (d *Dispatcher) maybeLeased(g *state.Group) (parts []*state.Partition) {
	if g.Queue.Busy() <= len(d.leases) {
		return d.state.Partitions.PeekAll(slices.Collect(g.Queue.WalkBusy().Rest()))
	}
	for _, lease := range d.leases {
		for _, l := range lease.held {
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
		if g := d.state.Groups[cur.Group]; g != nil {
			d.leaseDropped(p, g, cur)
			d.forgetJobs(p, g)
			delete(Of(g).Moves, p.ID)
		}
	}
	for _, g := range p.Queue.Groups {
		delete(Of(g).Hints, p.ID)
		delete(Of(g).Damaged, p.ID)
		Of(g).Alarms.forget(p.ID)
		Of(g).Ready.remove(p.ID)
		Of(g).crowded.remove(p.ID)
		d.forgetTrials(p, g)
		if s := Of(g).scheduled; s != nil {
			s.Update(p, KeyStanding{}, d.engine.Now())
			d.offer(s, d.engine.Now())
		}
	}
}

func (d *Dispatcher) leaseHeld(p *state.Partition, g *state.Group, cur *state.Cursor) {
	if cur.HasLease() {
		Of(g).leased++
		d.addHeld(cur.Inflight.Lease, GroupPartition{p, g})
		d.watchLease(cur.Inflight)
	}
}

func (d *Dispatcher) leaseDropped(p *state.Partition, g *state.Group, cur *state.Cursor) {
	if cur.HasLease() {
		Of(g).leased--
		d.dropHeld(cur.Inflight.Lease, GroupPartition{p, g})
	}
}

func (d *Dispatcher) addHeld(id queend.ID, at GroupPartition) {
	l := d.leases[id]
	if l == nil {
		l = &lease{examineAt: state.Never}
		d.leases[id] = l
	}
	l.held = append(l.held, at)
}

func (d *Dispatcher) dropHeld(id queend.ID, at GroupPartition) {
	l := d.leases[id]
	if l == nil {
		return
	}
	if l.held[0] == at { // most acks keep the order of the pop
		l.held = l.held[1:]
	} else {
		l.held = slices.DeleteFunc(l.held, func(x GroupPartition) bool { return x == at })
	}
	if len(l.held) == 0 {
		l.noteEnded()
		delete(d.leases, id)
		d.ends.deadlines.Remove(id)
		d.OnLeaseEnd(id)
	}
}

// LeasedBy returns the partitions that a lease holds, even if it has expired, and those in which it holds jobs. The
// slice is valid until the next commit.
func (d *Dispatcher) LeasedBy(lease queend.ID) []GroupPartition {
	if l := d.leases[lease]; l != nil {
		return l.held
	}
	return nil
}

// Leases yields each lease with what it holds, as LeasedBy does. As with any Go map, leases may come and go
// meanwhile, so the caller may release the lock between two of them.
func (d *Dispatcher) Leases() iter.Seq2[queend.ID, []GroupPartition] {
	return func(yield func(queend.ID, []GroupPartition) bool) {
		for id, l := range d.leases {
			if !yield(id, l.held) {
				return
			}
		}
	}
}
