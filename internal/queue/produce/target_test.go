package produce

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
)

// filled adds a target, named for its index, and plans n items for it.
func (s *targetSet) filled(n int) *target {
	tg := s.add(targetKey{name: fmt.Sprint(len(s.all))})
	tg.factor = 0x9e3779b97f4a7c15
	for i := range n {
		tg.append(&plannedItem{PushItem: &PushItem{}, txn: fmt.Append(nil, i), hash: uint64(i)}, 1)
	}
	return tg
}

func TestAReusedTargetKeepsItsCapacityAndNothingOfTheLastPush(t *testing.T) {
	var set targetSet
	used := set.filled(100)
	old := slices.Clone(used.items)
	set.filled(1)
	set = set.reset()
	if !reflect.DeepEqual(*used, target{items: []plannedItem{}, seen: []int32{}}) ||
		!reflect.DeepEqual(used.items[:100], make([]plannedItem, 100)) {
		t.Fatalf("something is left of the push: %+v", used)
	}
	if set.filled(20) != used {
		t.Fatal("the target with spare capacity is not taken first")
	}
	for i := range old {
		if _, known := used.repeated(&old[i]); known != (i < 20) {
			t.Errorf("id %d is known among the first 20: %v", i, known)
		}
	}
}

func TestASetFindsItsTargetsAndNoneOfTheLastPush(t *testing.T) {
	var set targetSet
	for _, n := range []int{20, 1, 10} {
		want := make([]*target, 20)
		for i := range n {
			want[i] = set.filled(1)
		}
		for i := range want {
			if got := set.find(targetKey{name: fmt.Sprint(i)}); got != want[i] {
				t.Errorf("target %d of %d is %p, want %p", i, n, got, want[i])
			}
		}
		set = set.reset()
	}
}

func TestSpareTargetsAreFewAndSmall(t *testing.T) {
	var set targetSet
	large := set.filled(maxSpareItems + 1)
	if set = set.reset(); set.filled(1) == large {
		t.Error("the memory of a large push is kept")
	}
	for range 2 * MaxSpareTargets {
		set.filled(1)
	}
	if set = set.reset(); cap(set.all) > MaxSpareTargets {
		t.Errorf("%d targets are kept", cap(set.all))
	}
}
