package delivery

import "iter"

// alarms says when the wheel looks at each lane of a group, by the partition's ord.
// The zero value has none. Lanes without one cost nothing if those beside them have
// none either; a map would cost several times as much for a million, and a miss of
// the caches for each.
//
// A time is in microseconds, 0 for none, and negated while the alarm is muted: nearly
// every lease is acked, and a look at its end would fetch partition and row from memory
// for nothing.
type alarms struct{ pages []*[alarmPage]int64 }

// alarmPage is how many lanes share an allocation.
const alarmPage = 64

// slot returns where the time of a lane is kept, nil if its page was never needed.
func (a *alarms) slot(ord int32) *int64 {
	if i := int(ord / alarmPage); i < len(a.pages) && a.pages[i] != nil {
		return &a.pages[i][ord%alarmPage]
	}
	return nil
}

// set asks for a look at the lane at due or earlier, and reports whether the wheel
// needs another entry for that.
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

// mute notes that the lane waits for nothing any more. Its entry stays on the wheel,
// and serves the next set.
func (a *alarms) mute(ord int32) {
	if at := a.slot(ord); at != nil && *at > 0 {
		*at = -*at
	}
}

// Fire takes an entry of the wheel at now, and reports whether to look at the lane.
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

// All yields the lanes that have an alarm, muted or not.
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
