package fuzz

import (
	"fmt"
	"math"
	"slices"

	"queend/internal/queue/produce"
)

// The options of a message are its priority and its lifetime (FL35-FL46).

const maxTTL = 31_536_000

func (m *model) hasPriorities(queue string) bool {
	return m.queues[queue] != nil && m.queues[queue].opts.Priorities
}

// accept returns an item without its priority if its queue ignores that now (FL35).
func (m *model) accept(it pushItem) pushItem {
	if !m.hasPriorities(it.Queue) {
		it.Priority = 0
	}
	return it
}

// refusesOptions reports whether a request with these messages gets 400 (FL35, FL42).
func (m *model) refusesOptions(items []pushItem, timers []timerItem) bool {
	bad := func(it pushItem) bool {
		it = m.accept(it)
		return it.Priority < 0 || it.Priority > 9 || it.TTL < 0 || it.TTL > maxTTL
	}
	return slices.ContainsFunc(items, bad) || slices.ContainsFunc(timers, func(t timerItem) bool { return !t.Cancel && bad(t.Message) })
}

func (it pushItem) options() produce.MessageOptions {
	return produce.MessageOptions{Priority: it.Priority, TTLSeconds: it.TTL}
}

// priorityFrom returns the highest priority among the messages from an offset on (FL36).
func (p *mPart) priorityFrom(from int) (highest int32) {
	for off := from; off < p.end() && p.q.opts.Priorities; off++ {
		highest = max(highest, p.msgs[off].options.Priority)
	}
	return highest
}

// mayBePutBack reports whether a pop may choose a partition and then leave it to the next one: its first messages
// have or had to go first, or it has an urgent message from before the start of its group.
func (o *offer) mayBePutBack() bool {
	return len(o.heads) > 0 || o.hadHeads || o.p.cursors[o.g] == nil && o.p.priorityFrom(0) > o.priority
}

// checkPriorities checks that a pop has left out no partition that is more urgent than one that it has taken, unless
// the limits hold it even without the less urgent ones (FL37).
func (m *model) checkPriorities(c *popCall, gps []groupPartition, offers []offer, claims []claim, partitions int) error {
	for _, o := range offers {
		if o.least == 0 || slices.ContainsFunc(claims, func(cl claim) bool { return cl.p == o.p }) || partitions > 1 && o.mayBePutBack() {
			continue
		}
		outranks := func(cl claim) bool { return cl.g == o.g && cl.priority < o.priority }
		lower := slices.IndexFunc(claims, outranks)
		taken := usesOf(slices.DeleteFunc(slices.Clone(claims), outranks))
		if partitions > 1 {
			taken = m.withOverestimates(c, gps, offers, taken)
		}
		if least, _ := m.allowance(c, o.groupPartition, taken); lower >= 0 && least > 0 {
			return fmt.Errorf("%s/%s with priority %d was taken, and %s with %d was left out",
				o.p.q.name, claims[lower].p.name, claims[lower].priority, o.p.name, o.priority)
		}
	}
	return nil
}

// expiry returns the time from which no claim delivers a message (FL42, FL43).
func (msg *mMsg) expiry() int64 {
	if msg.options.TTLSeconds == 0 {
		return math.MaxInt64
	}
	return msg.time + int64(msg.options.TTLSeconds)*second
}

// passed returns the cursor after it has passed the messages up to an offset without an ack (R9). The rest of their
// batch is still a redelivery.
func (r *mCursor) passed(off int) *mCursor {
	next := r.clone()
	next.committed = off
	next.endLease()
	next.passMarks()
	if next.retryFor <= next.committed {
		next.retry, next.notBefore = 0, 0
	}
	if next.spanEnd <= next.committed {
		next.forgetSpan()
	}
	return next
}

// retained returns the cursor without what it knows of removed messages (R9).
func (r *mCursor) retained(p *mPart) *mCursor {
	idle := mCursor{
		committed: r.committed, lastDelivery: r.lastDelivery,
		settled: r.settled, settledFrom: r.settledFrom, settledTo: r.settledTo,
	}
	if *r == idle || r.committed+1 >= p.start || r.spanStart >= p.start {
		return r
	}
	return r.passed(p.start - 1)
}

// passExpired moves a group past an expired message (FL44, FL45).
func (m *model) passExpired(l groupPartition, off int) {
	r := l.g.cursor(l.p).retained(l.p)
	if l.p.q.opts.FileExpired {
		f := pendingDeadLetter{off: off, text: "expired", last: r.lastError(off)}
		if r.redelivers(off) {
			f.retries, f.attempts = r.retry, r.attempts
		}
		m.file(l, f)
	}
	l.g.expired++
	l.life(off).finish(m.clock(), expired)
	l.g.set(l.p, r.passed(off), m.timestamp())
}

// endDelayAtExpiry shortens the retry delay of a cursor to the life of the message that it waits for (FL44).
func (l groupPartition) endDelayAtExpiry(r *mCursor) {
	waiting := l.next(r)
	if l.g.conflation {
		waiting = max(waiting, r.spanEnd)
	}
	if waiting < l.p.end() {
		r.notBefore = min(r.notBefore, l.p.msgs[waiting].expiry())
	}
}
