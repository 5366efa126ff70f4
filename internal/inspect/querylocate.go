package inspect

import "queend"

// Location names the owner of something that a request identifies by an id.
type Location struct {
	Queue, Partition string
	Group            string // "" for a partition
}

// LocatePartition finds a partition by its public id.
func (svc *Queries) LocatePartition(tenant, id queend.ID) (at Location, found bool) {
	svc.engine.Locked(func() {
		if p := svc.state.PartitionByUUID(id); p != nil && p.Queue.Tenant == tenant {
			at, found = Location{Queue: p.Queue.Name, Partition: p.Name}, true
		}
	})
	return at, found
}

// LocateDeadLetter finds where a dead letter came from.
func (svc *Queries) LocateDeadLetter(tenant, id queend.ID) (at Location, found bool) {
	svc.engine.Locked(func() {
		dl := svc.state.DeadLetters[id]
		if found = dl != nil && dl.Queue.Tenant == tenant; !found {
			return
		}
		at = Location{Queue: dl.Queue.Name, Group: dl.Group}
		if p := svc.state.Partitions.Get(dl.Partition); p != nil {
			at.Partition = p.Name
		}
	})
	return at, found
}
