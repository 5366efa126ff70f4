package produce

import (
	"bytes"
	"math/bits"
	"slices"

	"queend"
	"queend/internal/state"
	"queend/segment"
)

type targetKey struct {
	queue *plannedQueue
	name  string
}

// target is a destination partition and the items planned for it.
type target struct {
	targetKey
	id      queend.PartitionID
	live    *state.Partition // nil if the push creates the partition
	pool    *plannedPool     // nil unless other partitions may have the originals of its items
	first   queend.Offset    // the offset of the first item
	maxKey  uint64           // the highest id sort key in the dedup window; 0 until it is needed
	since   int64            // when that window begins
	minted  queend.ID        // its last minted message id
	items   []plannedItem
	one     [1]plannedItem // initial storage for items
	delayed []plannedItem  // the items that become timers, which take no offset
	bytes   int
	old     oldBacklog // see PushPlan.oldBacklogOf

	meetsEarlier bool // an item has plannedItem.earlier or is replaced
	tooLarge     bool // the items exceed the size limit, so none is stored

	// seen is a hash table with linear probing, built once there are more than fewItems. A slot
	// holds an index into items plus one, or 0. It is at most half full.
	seen   []int32
	factor uint64 // random and odd, see slot
}

// plannedItem is an item that will be stored, at target.first plus its index.
type plannedItem struct {
	*PushItem
	txn       []byte
	hash      uint64 // segment.Hash of txn
	id        queend.ID
	payload   []byte         // as stored
	options   MessageOptions // as stored
	earlier   *earlier       // nil unless it does something about them
	encrypted bool
	replaced  bool // by a later item of the request
}

// Up to fewItems items are searched linearly.
const fewItems = 8

// append takes the next offset for the item.
func (tg *target) append(item *plannedItem, size int) {
	tg.items = append(tg.items, *item)
	tg.bytes += size
	switch n := len(tg.items); {
	case n <= fewItems:
	case 2*n <= len(tg.seen):
		tg.index(n - 1)
	default:
		tg.seen = append(tg.seen[:0], make([]int32, 4<<bits.Len(uint(cap(tg.items)-1)))...)
		for i := range n {
			tg.index(i)
		}
	}
}

// index adds item i to seen.
func (tg *target) index(i int) {
	slot := tg.slot(tg.items[i].hash)
	for tg.seen[slot] != 0 {
		slot = (slot + 1) & (len(tg.seen) - 1)
	}
	tg.seen[slot] = int32(i + 1)
}

// slot is where probing starts. The secret factor keeps clients from choosing ids that collide.
func (tg *target) slot(hash uint64) int {
	slot, _ := bits.Mul64(hash*tg.factor, uint64(len(tg.seen)))
	return int(slot)
}

// mayHave reports whether a transaction id must be looked up in the dedup window.
func (tg *target) mayHave(txn []byte) bool {
	if len(txn) == 0 || tg.live == nil || tg.queue.opts.DedupWindowSeconds <= 0 {
		return false
	}
	if len(txn) > versionDigit && txn[versionDigit] == '4' {
		return true // a random id is seldom the highest, and finding out visits every run
	}
	sortKey, ok := segment.Place(txn)
	if !ok {
		return true
	}
	if tg.maxKey == 0 {
		tg.maxKey = tg.live.MaxSortKey(tg.since)
	}
	return sortKey <= tg.maxKey
}

// sortsAbove reports whether an id is a UUID above a sort key.
func sortsAbove(txn []byte, key uint64) bool {
	sortKey, ok := segment.Place(txn)
	return ok && sortKey > key
}

// versionDigit is the position of the version in the text of a UUID.
const versionDigit = 14

// repeated returns the index of an earlier item with the same transaction id.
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
	all    []*target             // the elements beyond its length are nil, or targets to reuse
	byName map[targetKey]*target // all but the first fewTargets
}

// The first fewTargets targets are searched linearly.
const fewTargets = 2

func (s *targetSet) find(key targetKey) *target {
	for _, tg := range s.all[:min(len(s.all), fewTargets)] {
		if tg.targetKey == key {
			return tg
		}
	}
	return s.byName[key]
}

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

// These limits keep a reset set below 4 MiB. Typical pushes leave a hundredth of that.
const (
	MaxSpareTargets = 128
	maxSpareItems   = 256 // per target
)

// reset returns an empty set that reuses this one's memory. Do not use the old set again. Plans
// are made under the state lock, where a page fault on fresh memory stalls every request.
func (s *targetSet) reset() targetSet {
	if len(s.all) > MaxSpareTargets {
		return targetSet{}
	}
	for i, tg := range s.all {
		if cap(tg.items) > maxSpareItems || tg.tooLarge {
			s.all[i] = nil
			continue
		}
		clear(tg.items) // they point into a request body
		*tg = target{items: tg.items[:0], seen: tg.seen[:0]}
	}
	clear(s.byName)
	return targetSet{s.all[:0], s.byName}
}
