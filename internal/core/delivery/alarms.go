package delivery

import "iter"

// alarms holds, for each partition of a group, the time of its readiness timer, so that a
// partition needs no second timer for a later time. It is a paged array indexed by
// Partition.Ordinal, which is several times smaller than a map and causes fewer cache misses. The
// zero value is empty.
//
// A time of 0 means no timer. A negative time is a muted timer, which fires without effect. Nearly
// every lease is acked, and examining the partition at the lease's end would load it and its
// cursor from memory for nothing.
type alarms struct{ pages []*[alarmPage]int64 }

// alarmPage is how many partitions share one allocation.
const alarmPage = 64

// slot returns a pointer to a partition's time, or nil if its page does not exist.
func (a *alarms) slot(ord int32) *int64 {
	if i := int(ord / alarmPage); i < len(a.pages) && a.pages[i] != nil {
		return &a.pages[i][ord%alarmPage]
	}
	return nil
}

// set asks for the partition to be examined at due or earlier, and reports whether that needs a
// new timer.
func (a *alarms) set(ord int32, due int64) (enter bool) {
	i := int(ord / alarmPage)
	for i >= len(a.pages) {
		a.pages = append(a.pages, nil)
	}
	if a.pages[i] == nil {
		a.pages[i] = new([alarmPage]int64)
	}
	at := a.slot(ord)
	if *at = max(*at, -*at); *at != 0 && *at <= due {
		return false
	}
	*at = due
	return true
}

// mute notes that the partition no longer waits for a time. Its timer remains, and the next set
// may reuse it.
func (a *alarms) mute(ord int32) {
	if at := a.slot(ord); at != nil && *at > 0 {
		*at = -*at
	}
}

// Fire handles a timer of the partition, and reports whether the partition must be examined.
func (a *alarms) Fire(ord int32, now int64) (look bool) {
	at := a.slot(ord)
	if at == nil {
		return false
	}
	look = *at > 0
	if max(*at, -*at) <= now {
		*at = 0
	}
	return look
}

// All yields the ordinals of the partitions with a timer, muted or not.
func (a *alarms) All() iter.Seq[int32] {
	return func(yield func(int32) bool) {
		for i, page := range a.pages {
			if page == nil {
				continue
			}
			for j, due := range page {
				if due != 0 && !yield(int32(i*alarmPage+j)) {
					return
				}
			}
		}
	}
}
