package produce

import (
	"bytes"
	"math/bits"
	"slices"

	"queend"
	"queend/internal/state"
)

type targetKey struct {
	q    *plannedQueue
	name string
}

// target is a partition that items of a push go to.
type target struct {
	targetKey
	id     queend.PartitionID
	live   *state.Partition // nil: new
	first  queend.Offset    // of the first item
	maxKey uint64           // no id in its dedup window has a place above it (MaxSortKey)
	minted queend.ID        // the last message id that was minted for it
	items  []plannedItem
	one    [1]plannedItem // room for the first of them
	bytes  int
	over   bool // its items are too large together: none is stored

	// seen has 1 + the place of each item in items, once there are many, in the first
	// free slot from that of its hash on. At least half of the slots are 0, which is free.
	seen   []int32
	factor uint64 // random and odd, see slot
}

// plannedItem is an item that will be stored, at first plus its place.
type plannedItem struct {
	*PushItem
	txn       []byte
	hash      uint64 // of txn, as segment.Hash has it
	id        queend.ID
	payload   []byte // as stored
	encrypted bool
}

// fewItems is how many are looked through for a repeated id.
const fewItems = 8

// append takes the next offset for the item.
func (tg *target) append(item *plannedItem, size int) {
	tg.items = append(tg.items, *item)
	tg.bytes += size
	switch n := len(tg.items); {
	case n <= fewItems:
	case 2*n <= len(tg.seen):
		tg.see(n - 1)
	default:
		tg.seen = append(tg.seen[:0], make([]int32, 4<<bits.Len(uint(cap(tg.items)-1)))...)
		for i := range n {
			tg.see(i)
		}
	}
}

// see enters the item at place i.
func (tg *target) see(i int) {
	slot := tg.slot(tg.items[i].hash)
	for tg.seen[slot] != 0 {
		slot = (slot + 1) & (len(tg.seen) - 1)
	}
	tg.seen[slot] = int32(i + 1)
}

// slot is where the search for a hash begins. The factor is one that no client knows,
// so none can choose ids that crowd in one place.
func (tg *target) slot(hash uint64) int {
	slot, _ := bits.Mul64(hash*tg.factor, uint64(len(tg.seen)))
	return int(slot)
}

// repeated finds an id among the items that came earlier in the request.
func (tg *target) repeated(item *plannedItem) (int, bool) {
	same := func(i int) bool { return tg.items[i].hash == item.hash && bytes.Equal(tg.items[i].txn, item.txn) }
	if len(tg.seen) == 0 {
		for i := range tg.items {
			if same(i) {
				return i, true
			}
		}
		return 0, false
	}
	for slot := tg.slot(item.hash); tg.seen[slot] != 0; slot = (slot + 1) & (len(tg.seen) - 1) {
		if i := int(tg.seen[slot] - 1); same(i) {
			return i, true
		}
	}
	return 0, false
}

// targetSet holds the targets of one plan. The zero value is empty.
type targetSet struct {
	all    []*target             // beyond its length: empty ones of earlier plans, or nil
	byName map[targetKey]*target // of those behind the first fewTargets
}

// fewTargets is how many are looked through one by one.
const fewTargets = 2

// find returns a target, nil when it was not added.
func (s *targetSet) find(key targetKey) *target {
	for _, tg := range s.all[:min(len(s.all), fewTargets)] {
		if tg.targetKey == key {
			return tg
		}
	}
	return s.byName[key]
}

// add returns a new target without items.
func (s *targetSet) add(key targetKey) *target {
	n := len(s.all)
	s.all = slices.Grow(s.all, 1)[:n+1]
	if s.all[n] == nil {
		s.all[n] = &target{}
		s.all[n].items = s.all[n].one[:0]
	}
	tg := s.all[n]
	tg.targetKey = key
	if n >= fewTargets {
		if s.byName == nil {
			s.byName = map[targetKey]*target{}
		}
		s.byName[key] = tg
	}
	return tg
}

// What an emptied set keeps is 4 MiB at most, and a hundredth of that for usual pushes.
const (
	MaxSpareTargets = 128
	maxSpareItems   = 256 // of each
)

// reset returns an empty set with the room of this one, which nobody may use any more.
// Plans are made under the state lock, where all wait for one who touches fresh memory.
func (s *targetSet) reset() targetSet {
	if len(s.all) > MaxSpareTargets {
		return targetSet{}
	}
	for i, tg := range s.all {
		if cap(tg.items) > maxSpareItems || tg.over {
			s.all[i] = nil
			continue
		}
		clear(tg.items) // they point into the body of a request
		*tg = target{items: tg.items[:0], seen: tg.seen[:0]}
	}
	clear(s.byName)
	return targetSet{s.all[:0], s.byName}
}
