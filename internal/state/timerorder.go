package state

import (
	"iter"
	"math"
	"strings"

	"github.com/tidwall/btree"
)

// firingOrder indexes timers by their time of firing. There is one for each kind of time, so that a
// step of the system clock moves no item. It has two levels, so that a queue with
// many overdue timers can be passed over in one step.
//
// Invariant: heads holds the first item of each queue in all.
type firingOrder struct {
	all   tree[packed] // all timers, ordered by queue and then by time of firing
	heads tree[packed] // the first timer of each queue, ordered by time of firing
}

func newFiringOrder() firingOrder { return firingOrder{newTree(byQueueAndFiring), newTree(byFiring)} }

// byFiring orders timers by their time of firing, and then by key (T9).
func byFiring(a, b packed) bool {
	if x, y := a.number(0), b.number(0); x != y {
		return x < y
	}
	return byKey(a, b)
}

func byQueueAndFiring(a, b packed) bool {
	if queue := a.queueKey(); !b.inQueue(queue) {
		return queue < b.queueKey()
	}
	return byFiring(a, b)
}

// queueKey returns the part of a timer's sort key that precedes its name.
func (p packed) queueKey() string {
	key := p.sortKey()
	return key[:tenantBytes+2+strings.IndexByte(key[tenantBytes+1:], 0)]
}

func (p packed) inQueue(queueKey string) bool { return strings.HasPrefix(p.sortKey(), queueKey) }

// head returns the first timer of the queue of an item from that item on, or "".
func (o firingOrder) head(from packed) (first packed) {
	concrete(o.all).Ascend(from, func(p packed) bool {
		if p.inQueue(from.queueKey()) {
			first = p
		}
		return false
	})
	return first
}

// queueStart returns an item that precedes all timers of the queue of a key.
func queueStart(k Key) packed {
	return pack(Key{Tenant: k.Tenant, Space: k.Space}, string(appendNumbers(make([]byte, 0, 8), math.MinInt64)))
}

func (o firingOrder) add(item packed) {
	head := o.head(queueStart(item.key()))
	o.all.Set(item)
	if head != "" {
		if byFiring(head, item) {
			return
		}
		o.heads.Delete(head)
	}
	o.heads.Set(item)
}

func (o firingOrder) remove(item packed) {
	o.all.Delete(item)
	if _, wasHead := o.heads.Delete(item); !wasHead {
		return
	}
	if next := o.head(item); next != "" {
		o.heads.Set(next)
	}
}

func (s *State) orderOf(t *Timer) firingOrder {
	if t.Named {
		return s.named
	}
	return s.delayed
}

// FirstTimers yields the next timer of each kind of every queue of every tenant, with the steady time
// of its firing, in that order. The timers must not change meanwhile.
func (s *State) FirstTimers() iter.Seq2[int64, Timer] {
	return merged(s.delayed.heads, s.named.heads, "", s.Clock.Offset())
}

// TimersByFiring is FirstTimers for all timers of one queue, as they are now. The caller holds the state
// lock, but needs no lock to read the result.
func (s *State) TimersByFiring(q QueueKey) iter.Seq2[int64, Timer] {
	start := queueStart(Key{Tenant: q.Tenant, Space: q.Name})
	return merged(copyOf(s.delayed.all), copyOf(s.named.all), start, s.Clock.Offset())
}

// merged yields the timers of two trees in the order of firing: all, or those of the queue that begins
// at start.
func merged(delayed, named tree[packed], start packed, offset int64) iter.Seq2[int64, Timer] {
	return func(yield func(int64, Timer) bool) {
		a, b := newLane(delayed, start, 0), newLane(named, start, offset)
		defer a.items.Release()
		defer b.items.Release()
		for a.item != "" || b.item != "" {
			first := a
			if a.item == "" || b.item != "" && b.precedes(a) {
				first = b
			}
			if !yield(first.firesAt(), unpackTimer(first.item)) {
				return
			}
			first.load(first.items.Next())
		}
	}
}

// lane is a position in one tree of timers.
type lane struct {
	items  btree.IterG[packed]
	item   packed // "" at the end
	queue  string // the queueKey of all its items, or ""
	offset int64  // the time of its items minus steady time
}

func newLane(timers tree[packed], start packed, offset int64) *lane {
	l := &lane{items: concrete(timers).Iter(), offset: offset}
	if start == "" {
		l.load(l.items.First())
	} else {
		l.queue = start.queueKey()
		l.load(l.items.Seek(start))
	}
	return l
}

func (l *lane) load(found bool) {
	l.item = ""
	if found && l.items.Item().inQueue(l.queue) {
		l.item = l.items.Item()
	}
}

func (l *lane) firesAt() int64 { return l.item.number(0) - l.offset }

func (l *lane) precedes(other *lane) bool {
	if x, y := l.firesAt(), other.firesAt(); x != y {
		return x < y
	}
	return byKey(l.item, other.item)
}

// Queue returns the queue that the timer fires into.
func (t *Timer) Queue() QueueKey { return QueueKey{t.Tenant, t.Space} }
