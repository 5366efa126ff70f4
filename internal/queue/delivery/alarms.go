package delivery

import "queend"

// alarms holds, for each partition of a group, the time of its readiness timer, so that a
// partition needs no second timer for a later time. The zero value is empty.
//
// A negative time is a muted timer, which fires without effect. Nearly every job is acked, and
// examining the partition at its lease's end would load it and its cursor from memory for nothing.
type alarms map[queend.PartitionID]int64

// set asks for the partition to be examined at due or earlier, and reports whether that needs a
// new timer.
func (a *alarms) set(id queend.PartitionID, due int64) (enter bool) {
	if *a == nil {
		*a = alarms{}
	}
	at, found := (*a)[id]
	at = max(at, -at)
	enter = !found || due < at
	if enter {
		at = due
	}
	(*a)[id] = at
	return enter
}

// mute notes that the partition no longer waits for a time. Its timer remains, and the next set
// may reuse it.
func (a *alarms) mute(id queend.PartitionID) {
	if at := (*a)[id]; at > 0 {
		(*a)[id] = -at
	}
}

// forgetMuted gives up a timer that is unlikely to be reused.
func (a *alarms) forgetMuted(id queend.PartitionID) {
	if (*a)[id] < 0 {
		a.forget(id)
	}
}

func (a *alarms) forget(id queend.PartitionID) {
	delete(*a, id)
	if len(*a) == 0 {
		*a = nil // a map never shrinks
	}
}

// Fire handles a timer of the partition, and reports whether the partition must be examined.
func (a *alarms) Fire(id queend.PartitionID, now int64) (look bool) {
	at, found := (*a)[id]
	if found && max(at, -at) <= now {
		a.forget(id)
	}
	return at > 0
}
