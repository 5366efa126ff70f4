package delivery

import (
	"container/list"
	"math"

	"queend"
	"queend/internal/state"
)

// suspectLine has the partitions that isolation has held back, until they are claimed. Those with fewer losses come
// first, so that the message which crashes workers cannot take every turn. The zero value is empty.
type suspectLine struct {
	byLosses map[int64]*list.List // of *suspect, in the order of their arrival
	places   map[queend.PartitionID]*list.Element
}

type suspect struct {
	partition *state.Partition
	losses    int64
	ready     bool // it is among the ready partitions again, or a pop has taken it from there
}

// hold adds a partition, or notes that it is held back again.
func (l *suspectLine) hold(p *state.Partition, losses int64) {
	if place := l.places[p.ID]; place != nil && place.Value.(*suspect).losses == losses {
		place.Value.(*suspect).ready = false
		return
	}
	l.remove(p.ID)
	if l.places == nil {
		l.byLosses, l.places = map[int64]*list.List{}, map[queend.PartitionID]*list.Element{}
	}
	if l.byLosses[losses] == nil {
		l.byLosses[losses] = list.New()
	}
	l.places[p.ID] = l.byLosses[losses].PushBack(&suspect{partition: p, losses: losses})
}

func (l *suspectLine) noteReady(p queend.PartitionID) {
	if place := l.places[p]; place != nil {
		place.Value.(*suspect).ready = true
	}
}

func (l *suspectLine) remove(p queend.PartitionID) {
	place := l.places[p]
	if place == nil {
		return
	}
	delete(l.places, p)
	losses := place.Value.(*suspect).losses
	l.byLosses[losses].Remove(place)
	if l.byLosses[losses].Len() == 0 {
		delete(l.byLosses, losses)
	}
}

// fewestLosses returns the losses of the first in the line, or the largest number if it is empty.
func (l *suspectLine) fewestLosses() int64 {
	fewest := int64(math.MaxInt64)
	for losses := range l.byLosses {
		fewest = min(fewest, losses)
	}
	return fewest
}

// heldAmongFirst returns those of the first n suspects with some losses that are not ready.
func (l *suspectLine) heldAmongFirst(n int, losses int64) (held []*state.Partition) {
	for place := l.byLosses[losses].Front(); place != nil && n > 0; place, n = place.Next(), n-1 {
		if s := place.Value.(*suspect); !s.ready {
			held = append(held, s.partition)
		}
	}
	return held
}
