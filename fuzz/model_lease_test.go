package fuzz

import (
	"cmp"
	"fmt"

	"queend"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/header"
)

// holders lists the group-partitions that hold this lease while it is live.
func (m *model) holders(lease queend.ID, now int64) (all []groupPartition) {
	if lease.IsZero() {
		return nil
	}
	for _, q := range m.queues {
		for _, p := range q.order {
			for _, g := range q.groups {
				if r := p.cursors[g]; r != nil && r.lease == lease && r.live(now) {
					all = append(all, groupPartition{g, p})
				}
			}
		}
	}
	return all
}

// extend renews a lease and returns the cursors and their earliest end (R16).
func (m *model) extend(lease queend.ID, seconds int64) (renewed int, earliest int64) {
	now := m.timestamp()
	for _, l := range m.holders(lease, now) {
		r, limit := l.p.cursors[l.g].clone(), l.runLimit()
		if limit <= now {
			continue
		}
		r.until = outlast(max(r.until, now+max(seconds, 1)*second), limit)
		if r.until != l.p.cursors[l.g].until {
			l.g.set(l.p, r, now)
		}
		if renewed == 0 || min(r.until, limit) < earliest {
			earliest = min(r.until, limit)
		}
		renewed++
	}
	return renewed, earliest
}

// release ends a lease without charging the retry budget (A6).
func (m *model) release(lease queend.ID) int {
	now := m.timestamp()
	all := m.holders(lease, now)
	for _, l := range all {
		r := l.p.cursors[l.g].clone()
		r.endLease()
		if l.p.q.opts.MaxDeliveries == 0 {
			r.survived(0)
		}
		l.g.set(l.p, r, now)
	}
	return len(all)
}

// file dead-letters a message (R30).
func (m *model) file(l groupPartition, f pendingDeadLetter) {
	m.deadLetters = append(m.deadLetters, &mDeadLetter{
		q: l.p.q, group: l.g.name, part: l.p, msg: l.p.msgs[f.off], text: f.text, last: f.last,
		retries: f.retries, attempts: f.attempts, failedAt: m.clock(), command: m.command,
	})
}

// matches compares a dead letter with what the broker shows.
func (l *mDeadLetter) matches(d *deadletter.DeadLetter) error {
	switch {
	case !l.id.IsZero() && l.id != d.ID:
		return fmt.Errorf("id %s, want %s", d.ID, l.id)
	case d.Queue != l.q.name || d.Partition != l.part.name || int(d.Offset) != l.msg.off || d.Group != l.group:
		return fmt.Errorf("is %s/%s offset %d of %q, want %s/%s offset %d of %q",
			d.Queue, d.Partition, d.Offset, d.Group, l.q.name, l.part.name, l.msg.off, l.group)
	case d.MessageID != l.msg.id || string(d.TxnID) != l.msg.txn || string(d.Payload) != l.msg.payload || string(d.Headers) != l.msg.headers:
		return fmt.Errorf("message %s %q %s %s, want %s %q %s %s", d.MessageID, d.TxnID, d.Payload, d.Headers,
			l.msg.id, l.msg.txn, l.msg.payload, l.msg.headers)
	case d.Error != l.text || d.RetryCount != l.retries || d.Attempts != l.attempts:
		return fmt.Errorf("error %q, %d retries, %d attempts, want %q, %d, %d", d.Error, d.RetryCount, d.Attempts, l.text, l.retries, l.attempts)
	case d.LastError != l.last:
		return fmt.Errorf("last error %q, want %q", d.LastError, l.last)
	case int32(d.Priority) != l.msg.options.Priority:
		return fmt.Errorf("priority %d, want %d", d.Priority, l.msg.options.Priority)
	case d.Encrypted != l.msg.encrypted:
		return fmt.Errorf("encrypted %v, want %v", d.Encrypted, l.msg.encrypted)
	case d.EnqueuedAt < l.msg.time-millisecond || d.EnqueuedAt > l.msg.time+millisecond:
		return fmt.Errorf("enqueued at %d, want %d", d.EnqueuedAt, l.msg.time)
	case d.FailedAt < l.failedAt-millisecond || d.FailedAt > l.failedAt+millisecond:
		return fmt.Errorf("failed at %d, want %d", d.FailedAt, l.failedAt)
	}
	l.id = d.ID
	return nil
}

// chosen lists the dead letters that match a query, oldest first.
func (m *model) chosen(queue *string, group, part, text string) (all []*mDeadLetter) {
	for _, l := range m.deadLetters {
		if (queue == nil || l.q.name == *queue) && (group == "" || l.group == group) && (part == "" || l.part.name == part) &&
			(contains(l.text, text) || contains(l.last, text)) {
			all = append(all, l)
		}
	}
	return all
}

// dropDeadLetters removes dead letters.
func (m *model) dropDeadLetters(gone []*mDeadLetter) {
	kept := m.deadLetters[:0:0]
	for _, l := range m.deadLetters {
		if !containsDeadLetter(gone, l) {
			kept = append(kept, l)
		}
	}
	m.deadLetters = kept
}

func containsDeadLetter(all []*mDeadLetter, l *mDeadLetter) bool {
	for _, x := range all {
		if x == l {
			return true
		}
	}
	return false
}

// replay pushes a dead letter again and removes it. It returns nil if the destination already has
// the id. An empty txn means the message id.
func (m *model) replay(l *mDeadLetter, queue, part, txn string, producer *string) *mMsg {
	it := pushItem{Queue: queue, Part: part, Txn: txn, Priority: l.msg.options.Priority}
	now := m.timestamp()
	if txn != "" {
		if dup, _ := m.inWindow(it, now); dup != nil {
			return nil
		}
	}
	m.replayed = append(m.replayed, l.msg.payload)
	msg := m.store(it, producer, now)
	msg.payload, msg.headers, msg.trace = l.msg.payload, l.msg.headers, l.msg.trace
	own, origin := header.SplitOrigin([]byte(msg.headers))
	origin.ID = cmp.Or(origin.ID, l.msg.id)
	if queue != l.q.name {
		origin.TxnID = nil
	} else if origin.TxnID == nil {
		origin.TxnID = []byte(l.msg.txn)
	}
	msg.headers = string(header.AddOrigin(own, origin))
	if g := l.q.groups[l.group]; g != nil && queue == l.q.name {
		groupPartition{g, l.part}.life(l.msg.off).link(groupPartition{g, m.find(queue, part)}.life(msg.off), now)
		msg.first = cmp.Or(l.msg.first, l.msg)
		msg.first.replayedAt = now
	}
	m.dropDeadLetters([]*mDeadLetter{l})
	return msg
}
