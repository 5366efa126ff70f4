package stream

import (
	"strings"

	"queend"
	"queend/internal/state"
)

// The rows of a deleted partition can never be reached again, because ids are not reused (ST9). They
// are found by walking over the partitions that have rows, so that deleting a queue stays one small
// record, and a crash or a change of leader cannot make the broker miss any.
//
// A client may also keep rows under an id of its own invention, and those must stay. If such an id
// looks like one that the broker makes, the cycle that writes to it also writes a marker row.

// markerPrefix precedes the id in the name of a marker. It sorts after the names of all state rows.
const markerPrefix = "~"

func markerKey(partition state.Key) state.Key {
	partition.Name = markerPrefix + partition.Name
	return partition
}

// vanished reports whether an id looks like one that the broker has made, but names no partition of
// the tenant. The caller holds the lock.
func (svc *Service) vanished(tenant, id queend.ID) bool {
	const version7 = 7
	p := svc.state.PartitionByUUID(id)
	return id[6]>>4 == version7 && (p == nil || p.Queue.Tenant != tenant)
}

// orphanWalk is the progress of the walk. The state lock guards it.
type orphanWalk struct {
	wanted bool       // a partition may have been deleted since the last walk began
	next   *state.Key // where the present walk continues; nil if there is none
}

// PartitionRemoving makes Sweep look for rows of deleted partitions. The caller holds the lock.
func (svc *Service) PartitionRemoving() { svc.orphans.wanted = true }

// walkOrphans makes one step of the walk, and returns how many rows it has deleted. The caller holds
// the lock.
func (svc *Service) walkOrphans() (deleted int, more bool) {
	w := &svc.orphans
	if w.next == nil && w.wanted {
		w.next, w.wanted = &state.Key{Space: stateSpace}, false
	}
	if w.next == nil {
		return 0, false
	}
	rec := svc.engine.Begin()
	for visited := 0; w.next != nil && visited+deleted < sweepStep; visited++ {
		var orphan *state.Key
		orphan, w.next = svc.visit(*w.next)
		if orphan == nil {
			continue
		}
		n, all := svc.deleteRows(rec, *orphan, sweepStep-deleted)
		deleted += n
		if !all {
			w.next = orphan
		}
	}
	svc.engine.Commit(rec)
	return deleted, true
}

// visit examines the first row from a key on. It returns the prefix of rows to delete, if any, and
// the key at which the walk continues, or nil at its end.
func (svc *Service) visit(from state.Key) (orphan, next *state.Key) {
	row, found := first(svc.state.Rows.From(from))
	switch {
	case !found:
		return nil, nil
	case row.Space < stateSpace:
		return nil, &state.Key{Tenant: row.Tenant, Space: stateSpace}
	case !strings.HasPrefix(row.Space, stateSpace):
		return nil, afterTenant(row.Tenant)
	}
	partition := row.Key
	if name, isMarker := strings.CutPrefix(row.Name, markerPrefix); isMarker {
		partition.Name = name
		if _, used := first(svc.state.Rows.WithPrefix(partition, "")); !used {
			orphan = &row.Key
		}
		return orphan, new(within(row.Key, "\x00"))
	}
	partition.Name = row.Name[:idBytes]
	id, _ := queend.ParseID(partition.Name) //nolint:errcheck // partitionKey has formatted it
	if _, invented := svc.state.Rows.Get(markerKey(partition)); !invented && svc.vanished(row.Tenant, id) {
		orphan = &partition
	}
	after := partition
	after.Name = row.Name[:idBytes-1] + string(row.Name[idBytes-1]+1)
	return orphan, &after
}

// idBytes is the length of an id as text.
const idBytes = 36

// afterTenant returns the first possible key of a state row of the next tenant, or nil after the last.
func afterTenant(tenant queend.ID) *state.Key {
	for i := len(tenant) - 1; i >= 0; i-- {
		tenant[i]++
		if tenant[i] != 0 {
			return &state.Key{Tenant: tenant, Space: stateSpace}
		}
	}
	return nil
}
