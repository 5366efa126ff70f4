package ephemeral

import (
	"iter"
	"strings"
)

// group is the progress of one consumer group on a queue. A message is unread if its seq is at or above both next
// and the group's cursor in the message's partition. One that was read and is not finished has a delivery.
type group struct {
	id   uint64
	next uint64
	// passed counts those of queue.pushed that the group has read, or that were gone before it began. All others are
	// unread or were dropped unread, so a drop need not visit the groups to count what they have skipped.
	passed int64
	resets int64 // queue.resets at its last use
}

// group returns nil if there is none of that name.
func (q *queue) group(name string) *group {
	g, found := q.groups.Get(name)
	if found {
		q.rewindIfReset(g)
	}
	return g
}

func (q *queue) rewindIfReset(g *group) {
	if g.resets != q.resets {
		g.passed, g.resets = 0, q.resets
	}
}

// addGroup adds a group that starts at the oldest message (E5).
func (q *queue) addGroup(name string, id uint64) *group {
	g := &group{id: id, passed: q.pushed - q.length(), resets: q.resets}
	q.groups.Set(strings.Clone(name), g)
	q.fixed += groupCost(name)
	q.charge(groupCost(name))
	return g
}

// unreadFrom returns the seq from which the group has not read a partition.
func (g *group) unreadFrom(p *partition) uint64 {
	cursor, _ := p.cursors.Get(g.id)
	return max(g.next, cursor)
}

// available yields what a pop of one partition, or with "" of all, can have: first the messages that have come
// back, then the unread ones in the order of their pushes. The queue must not change meanwhile. After
// passing many messages that pops of single partitions have read, it gives up and yields a delivery without a message.
func (q *queue) available(g *group, partition string) iter.Seq[delivery] {
	return func(yield func(delivery) bool) {
		only, found := q.partitions.Get(partition)
		if partition != "" && !found {
			return
		}
		for d := range q.returnedTo(g, only) {
			if !yield(d) {
				return
			}
		}
		messages, from := &q.messages, g.next
		if only != nil {
			messages, from = &only.messages, g.unreadFrom(only)
		}
		passed := 0
		messages.Ascend(from, func(seq uint64, m *message) bool {
			if seq >= g.unreadFrom(m.partition) {
				return yield(delivery{message: m, group: g})
			}
			if passed++; passed > messagesPerHold {
				yield(delivery{})
			}
			return passed <= messagesPerHold
		})
	}
}

// passRead moves a group up to its first unread message, or reports that it has stopped on the way.
func (q *queue) passRead(g *group) (done bool) {
	steps := 0
	q.messages.Ascend(g.next, func(seq uint64, m *message) bool {
		if seq >= g.unreadFrom(m.partition) {
			return false
		}
		g.next, steps = seq+1, steps+1
		return steps < messagesPerHold
	})
	return steps < messagesPerHold
}

// markRead moves a group past the first unread message of the queue, or if pinned of the message's partition.
func (q *queue) markRead(g *group, m *message, pinned bool) {
	g.passed++
	if !pinned {
		g.next = m.seq + 1
		return
	}
	if _, replaced := m.partition.cursors.Set(g.id, m.seq+1); !replaced {
		q.charge(cursorBytes)
	}
}
