package state

import (
	"iter"
	"math"
	"strings"

	"github.com/tidwall/btree"
)

// firingOrder indexes the timers by their time of firing. It has two levels, so that a queue with
// many overdue timers can be passed over in one step.
//
// Invariant: heads holds the first item of each queue in all.
type firingOrder struct {
	all   *btree.BTreeG[packed] // by queue, and then byFiring
	heads *btree.BTreeG[packed] // byFiring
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
	o.all.Ascend(from, func(p packed) bool {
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

// FirstTimers yields the next timer of every queue of every tenant, in the order in which they fire.
// The timers must not change meanwhile.
func (s *State) FirstTimers() iter.Seq[Timer] {
	return func(yield func(Timer) bool) {
		s.firingOrder.heads.Scan(func(p packed) bool { return yield(unpackTimer(p)) })
	}
}

// TimersByFiring yields the timers of a queue as they are now, in the order in which they fire. The
// caller holds the state lock, but needs no lock to read the result.
func (s *State) TimersByFiring(q QueueKey) iter.Seq[Timer] {
	frozen := s.firingOrder.all.Copy()
	return func(yield func(Timer) bool) {
		start := queueStart(Key{Tenant: q.Tenant, Space: q.Name})
		queue := start.queueKey()
		frozen.Ascend(start, func(p packed) bool { return p.inQueue(queue) && yield(unpackTimer(p)) })
	}
}

// Queue returns the queue that the timer fires into.
func (t *Timer) Queue() QueueKey { return QueueKey{t.Tenant, t.Space} }
