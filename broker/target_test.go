package broker

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
)

// filled takes a target and plans n items for it.
func (s *spareTargets) filled(n int) *target {
	tg := s.take()
	tg.name, tg.factor = "p", 0x9e3779b97f4a7c15
	for i := range n {
		tg.append(&plannedItem{PushItem: &PushItem{}, txn: fmt.Append(nil, i), hash: uint64(i)}, 1)
	}
	return tg
}

func TestATargetUsedAgainKeepsItsRoomAndNothingOfTheLastPush(t *testing.T) {
	var spares spareTargets
	used := spares.filled(100)
	old := slices.Clone(used.items)
	spares.put([]*target{used, spares.filled(1)})
	if !reflect.DeepEqual(*used, target{items: []plannedItem{}, seen: []int32{}}) ||
		!reflect.DeepEqual(used.items[:100], make([]plannedItem, 100)) {
		t.Fatalf("something is left of the push: %+v", used)
	}
	if spares.filled(20) != used {
		t.Fatal("the target with the room is not taken first")
	}
	for i := range old {
		if _, known := used.repeated(&old[i]); known != (i < 20) {
			t.Errorf("id %d is known among the first 20: %v", i, known)
		}
	}
}

func TestSpareTargetsAreFewAndSmall(t *testing.T) {
	var spares spareTargets
	if spares.put([]*target{spares.filled(maxSpareItems + 1)}); len(spares) > 0 {
		t.Error("the room of a large push is kept")
	}
	var many []*target
	for range 2 * maxSpareTargets {
		many = append(many, spares.filled(1))
	}
	if spares.put(many); len(spares) != maxSpareTargets {
		t.Errorf("%d targets are kept", len(spares))
	}
}
