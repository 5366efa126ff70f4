package fuzz

import (
	"cmp"
	"slices"
	"time"

	"queend"
	"queend/internal/queue/produce"
)

// mTimer is a pending timer (docs/rules/timer-rules.md).
type mTimer struct {
	item      pushItem
	producer  *string
	recurs    bool // every minute
	due       int64
	encrypted bool // its payload (T18)
	// As the broker has reported them. deliverAt is near due, and decides only the order.
	deliverAt int64
	id        queend.ID

	cancels map[timerCancel]int64 // their times
}

const minute = 60 * second

func nextSlot(after int64) int64 { return after - after%minute + minute }

// dueTimers returns the keys of the timers that are due, in the order in which they fire (T9).
func (m *model) dueTimers() []mKey {
	due := slices.DeleteFunc(sortedKeys(m.timers), func(k mKey) bool { return m.timers[k].due > m.clock() })
	slices.SortStableFunc(due, func(a, b mKey) int { return cmp.Compare(m.timers[a].deliverAt, m.timers[b].deliverAt) })
	return due
}

// fire pushes the message of each due timer. One that finds its queue full holds the later ones back (T15).
func (m *model) fire() {
	full := map[string]bool{}
	for _, k := range m.dueTimers() {
		t, now := m.timers[k], m.clock()
		it := t.item
		if t.recurs { // only the latest slot fires (T22)
			it.Txn += "@" + time.UnixMicro(now-now%minute).UTC().Format(time.RFC3339)
		}
		if full[k.space] || m.rejects([]pushItem{it}, true) {
			full[k.space] = true
			continue
		}
		if t.encrypted && m.queues[k.space] == nil {
			m.wasEncrypted = append(m.wasEncrypted, k.space)
		}
		if p := m.push([]pushItem{it}, t.producer)[0]; p.status == produce.PushQueued {
			p.msg.encrypted = p.msg.encrypted || t.encrypted
			p.msg.settleID(t.id)
			q := m.queues[k.space]
			t.carryCancels(q, p.msg)
			q.firedTogether, q.lastFired = q.firedTogether || q.lastFired == m.command, m.command
		}
		if t.recurs {
			t.due, t.deliverAt, t.id = nextSlot(now), nextSlot(now), queend.ID{}
		} else {
			delete(m.timers, k)
		}
	}
}

// encrypts reports whether a queue has encryptionEnabled, or will if it is created implicitly (T27).
func (m *model) encrypts(name string) bool {
	if q := m.queues[name]; q != nil {
		return q.opts.EncryptionEnabled
	}
	return slices.Contains(m.wasEncrypted, name)
}

func (m *model) hasTimers(queue string) bool {
	return slices.ContainsFunc(sortedKeys(m.timers), func(k mKey) bool { return k.space == queue })
}

func (m *model) noteDeletion(q *mQueue) {
	m.wasEncrypted = slices.DeleteFunc(m.wasEncrypted, func(name string) bool { return name == q.name })
	if q.opts.EncryptionEnabled {
		m.wasEncrypted = append(m.wasEncrypted, q.name)
	}
}

// forgetDeletions follows every round of firing.
func (m *model) forgetDeletions() {
	m.wasEncrypted = slices.DeleteFunc(m.wasEncrypted, func(name string) bool { return m.queues[name] != nil })
}

// firingIsUnsure reports whether the rules leave open what firing the due timers does. They may take
// several records, between which a waiting pop may claim or a queue may drop its overflow.
func (h *harness) firingIsUnsure(moreFollows bool) bool {
	due := h.m.dueTimers()
	drops := slices.ContainsFunc(due, func(k mKey) bool {
		q := h.m.queues[k.space]
		return q != nil && q.opts.MaxMessages > 0 && q.opts.DropOldest
	})
	severalRecords := len(due) > 1 || moreFollows
	return len(due) > 0 && (h.limitsAreUnsure(pushOp{}) || severalRecords && (drops || len(h.parked) > 0))
}
