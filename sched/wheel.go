// Package sched provides a hierarchical timing wheel for millions of timers. It has no clock or
// goroutine; the caller passes the time in. Timers cannot be canceled, so the caller must check
// whether one that fires is still relevant. [Deadlines] holds those that must be removable.
package sched

import "math/bits"

// Key identifies a timer; the caller defines its fields. It holds no pointers, so the garbage
// collector need not scan millions of keys.
type Key struct {
	Kind uint8
	A, B uint64
}

const (
	tickBits  = 10 // a tick is 2^10 µs, about one millisecond
	slotBits  = 6  // a level has 64 slots, one bit each in a word
	slotCount = 1 << slotBits
	levels    = 8 // 8 levels of 6 bits, plus tickBits, cover maxDue

	kindBits = 8
	maxDue   = 1<<(63-kindBits) - 1 // µs, far past the year 3000
)

// Wheel is a hierarchical timing wheel. A slot of level l is 64^l ticks wide. An entry is stored
// at the level of the highest 6-bit digit in which its tick differs from the wheel's, and moves
// down when the wheel reaches its slot. A Wheel is not safe for concurrent use.
//
// Invariants between calls: slots hold only ticks after at. soon holds entries due after last, in
// ticks up to at. overdue holds entries that were already due when added. A bit in occupied[l]
// marks a non-empty slot, which always lies after at's digit on that level, so the lowest bit of
// the lowest occupied level is the earliest slot.
type Wheel struct {
	last     int64  // the latest time passed to Due, in µs
	at       uint64 // the tick up to which slots have been emptied
	count    int
	overdue  list
	soon     soonest
	occupied [levels]uint64
	slots    [levels][slotCount]list
	spare    pool
}

// New returns an empty wheel whose time is start, in µs.
func New(start int64) *Wheel {
	last := clampDue(start)
	return &Wheel{last: last, at: uint64(last) >> tickBits}
}

// Add schedules k for the time due, in µs, clamped to [0, 2^55-1]. If due is not after the latest
// time passed to Due, k fires in the next call of Due, even when fire itself adds it.
func (w *Wheel) Add(due int64, k Key) {
	due = clampDue(due)
	w.count++
	e := entry{when: uint64(due)<<kindBits | uint64(k.Kind), a: k.A, b: k.B}
	if due <= w.last {
		w.overdue.add(e, &w.spare)
		return
	}
	w.place(e)
}

// Due removes every entry due at or before now, in µs, and calls fire for it: first the entries
// that were overdue when added, then the rest by tick. The order within a tick (about a
// millisecond) is undefined. If now goes backwards, the latest earlier value is used. fire may
// call Add but no other method.
func (w *Wheel) Due(now int64, fire func(due int64, k Key)) {
	now = max(clampDue(now), w.last)
	w.last = now
	late := w.overdue
	w.overdue = list{}
	w.fireAll(late, fire)
	for {
		for w.soon.len() > 0 && w.soon.first().due() <= now {
			w.fireOne(w.soon.pop(), fire)
		}
		level, slot, start := w.earliest()
		if level == levels || start > uint64(now)>>tickBits {
			break
		}
		w.enter(level, slot, start, fire)
	}
	w.soon.trim(w.count)
	// No occupied slot starts at or before now's tick, so this changes no entry's level.
	w.at = max(w.at, uint64(now)>>tickBits)
}

// Next returns the earliest time, in µs, at which Due could fire an entry; ok is false if the
// wheel is empty. It is never late, but for a distant entry it may be early by the width of a
// slot. Due then only moves entries down.
func (w *Wheel) Next() (due int64, ok bool) {
	switch {
	case w.count == 0:
		return 0, false
	case w.overdue.head != nil:
		return w.last, true
	case w.soon.len() > 0:
		return w.soon.first().due(), true
	}
	_, _, start := w.earliest()
	return int64(start << tickBits), true
}

// Len returns the number of entries.
func (w *Wheel) Len() int { return w.count }

// earliest returns the earliest occupied slot and its first tick. level is levels if there is
// none.
func (w *Wheel) earliest() (level, slot int, start uint64) {
	for level = range levels {
		if w.occupied[level] == 0 {
			continue
		}
		slot = bits.TrailingZeros64(w.occupied[level])
		shift := level * slotBits
		above := w.at >> (shift + slotBits) << (shift + slotBits)
		return level, slot, above | uint64(slot)<<shift
	}
	return levels, 0, 0
}

// enter advances the wheel to a slot's first tick and moves its entries down. A level-0 slot that
// lies entirely in the past is fired directly.
func (w *Wheel) enter(level, slot int, start uint64, fire func(int64, Key)) {
	l := w.slots[level][slot]
	w.slots[level][slot] = list{}
	w.occupied[level] &^= 1 << slot
	w.at = start
	if level == 0 && start < uint64(w.last)>>tickBits {
		w.fireAll(l, fire)
		return
	}
	for c := l.head; c != nil; {
		for _, e := range c.entries[:c.used] {
			w.place(e)
		}
		next := c.next
		w.spare.put(c)
		c = next
	}
}

// place puts an entry into the slot of its tick, or into soon when the wheel
// has reached that tick already.
func (w *Wheel) place(e entry) {
	tick := uint64(e.due()) >> tickBits
	if tick <= w.at {
		w.soon.push(e)
		return
	}
	level := (bits.Len64(tick^w.at) - 1) / slotBits
	slot := tick >> (level * slotBits) & (slotCount - 1)
	w.occupied[level] |= 1 << slot
	w.slots[level][slot].add(e, &w.spare)
}

func (w *Wheel) fireAll(l list, fire func(int64, Key)) {
	for c := l.head; c != nil; {
		for _, e := range c.entries[:c.used] {
			w.fireOne(e, fire)
		}
		next := c.next
		w.spare.put(c)
		c = next
	}
}

func (w *Wheel) fireOne(e entry, fire func(int64, Key)) {
	w.count--
	fire(e.due(), Key{Kind: uint8(e.when), A: e.a, B: e.b})
}

func clampDue(due int64) int64 { return min(max(due, 0), maxDue) }
