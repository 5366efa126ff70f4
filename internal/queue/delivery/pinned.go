package delivery

import (
	"container/list"
	"slices"

	"queend/internal/state"
)

// A scheduler may hold the partition that a pinned pop waits for. Such pops are kept by key, and a key is
// examined only while no limit of its own holds it, so that their number does not slow down an offer (FL27).

// popKind separates the pops that a concurrency holds from those that it does not (FL21).
type popKind uint8

const (
	leasing popKind = iota
	autoAcking
	popKinds
)

func (w *Waiter) kind() popKind {
	if w.AutoAck {
		return autoAcking
	}
	return leasing
}

// pinnedWaits has the ready partitions that pinned pops of one kind wait for, and stale entries.
type pinnedWaits struct {
	byKey   map[string]*keyWaits
	turns   list.List // of the *keyWaits that may not be held
	entries int
	kept    int // the entries that the last pruning has left
}

// keyWaits are the entries of one key, in the order in which they were added.
type keyWaits struct {
	key   string
	waits []pinnedWait
	turn  *list.Element // its place in turns, or nil
}

// pinnedWait is a partition with the pops that wait for it alone.
type pinnedWait struct {
	partition *state.Partition
	list      *WaitList
	priority  uint8 // of the partition within its pool, whose pops share one list
}

// WatchPinned lets the pops that wait for one partition be woken when no limit holds it any more.
func WatchPinned(p *state.Partition, g *state.Group) {
	s := Of(g).scheduled
	if s == nil || len(Of(g).Pinned) == 0 || !s.Has(p) {
		return
	}
	name, priority := p.Queue.Options.PinnedName(p.Name)
	waiting := Of(g).Pinned[name]
	if waiting == nil {
		return
	}
	for kind := range popKinds {
		if waiting.listedIn[kind][priority] == s || waiting.firstWhere(kind.has) == nil {
			continue
		}
		waiting.listedIn[kind][priority] = s
		s.pinned[kind].add(s.KeyOf(p), pinnedWait{p, waiting, priority})
		if all := &s.pinned[kind]; all.entries > 2*max(len(Of(g).Pinned), all.kept) { // nothing else prunes a held key
			s.prunePinned(kind)
		}
	}
}

func (kind popKind) has(w *Waiter) bool { return w.kind() == kind }

func (all *pinnedWaits) add(key string, wait pinnedWait) {
	if all.byKey == nil {
		all.byKey = map[string]*keyWaits{}
	}
	if all.byKey[key] == nil {
		all.byKey[key] = &keyWaits{key: key}
	}
	all.byKey[key].waits = append(all.byKey[key].waits, wait)
	all.entries++
	all.release(key)
}

// release gives a key with entries a turn.
func (all *pinnedWaits) release(key string) {
	if k := all.byKey[key]; k != nil && k.turn == nil {
		k.turn = all.turns.PushBack(k)
	}
}

// hold takes the turn of a key away, and forgets the key if it has no entries.
func (all *pinnedWaits) hold(k *keyWaits) {
	if k.turn != nil {
		all.turns.Remove(k.turn)
		k.turn = nil
	}
	if len(k.waits) == 0 {
		delete(all.byKey, k.key)
	}
}

func (s *scheduled) releasePinned(key string) {
	for kind := range popKinds {
		s.pinned[kind].release(key)
	}
}

// expel reports whether an entry is stale. If so, the caller must remove it.
func (s *scheduled) expel(kind popKind, wait pinnedWait) bool {
	if s.Has(wait.partition) && wait.list.firstWhere(kind.has) != nil {
		return false
	}
	wait.list.listedIn[kind][wait.priority] = nil
	s.pinned[kind].entries--
	return true
}

func (s *scheduled) prunePinned(kind popKind) {
	for _, k := range s.pinned[kind].byKey {
		if k.waits = slices.DeleteFunc(k.waits, func(wait pinnedWait) bool { return s.expel(kind, wait) }); len(k.waits) == 0 {
			s.pinned[kind].hold(k)
		}
	}
	s.pinned[kind].kept = s.pinned[kind].entries
}

// nextPinned returns one of some pinned pops that could claim now, or nil. Their keys take turns.
func (s *scheduled) nextPinned(kind popKind, among func(*Waiter) bool, now int64) *Waiter {
	all := &s.pinned[kind]
	if all.turns.Len() == 0 || s.Next(kind == leasing, now) == nil { // it is the group that is held, not these keys
		return nil
	}
	for range all.turns.Len() {
		k := all.turns.Front().Value.(*keyWaits)
		for len(k.waits) > 0 && s.expel(kind, k.waits[0]) {
			k.waits[0], k.waits = pinnedWait{}, k.waits[1:]
		}
		if len(k.waits) == 0 || s.Allowance(k.waits[0].partition, nil, kind == leasing, now) == 0 {
			all.hold(k)
			continue
		}
		all.turns.MoveToBack(k.turn)
		for _, wait := range k.waits {
			if w := wait.list.firstWhere(func(w *Waiter) bool { return kind.has(w) && among(w) }); w != nil && s.Has(wait.partition) {
				return w
			}
		}
	}
	return nil
}
