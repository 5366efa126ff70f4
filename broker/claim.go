package broker

import (
	"slices"

	"queend"
	"queend/segment"
)

// maxSkips bounds the empty lanes one look seals, so that a pop after a large
// retention cycle does not hold the lock for long.
const maxSkips = 256

// maxExamined bounds the ring entries that a pop examines in one hold of the lock. After a seek
// to the end, a ring may have a million that offer nothing.
const maxExamined = 4096

// claimed is a lane of a pop's result and the row before the claim.
type claimed struct {
	p        *partition
	g        *group
	before   *cursor
	messages int // of the result, in its order
}

// collect takes candidates out of the rings, oldest ready first, until what
// they look good for fills the pop.
func (p *popPlan) collect() {
	left := p.limits.batch
	switch {
	case p.req.Pinned:
		if p.pinned != nil {
			p.pick(p.pinned, p.group, &left)
		}
	case p.label != nil:
		l := p.label
		for range labelDeliveryOf(l).groups {
			if left <= 0 || len(p.picked) >= p.limits.partitions {
				return
			}
			labelDeliveryOf(l).next = (labelDeliveryOf(l).next + 1) % len(labelDeliveryOf(l).groups)
			p.collectFrom(labelDeliveryOf(l).groups[labelDeliveryOf(l).next], &left)
		}
	default:
		p.collectFrom(p.group, &left)
	}
}

func (p *popPlan) collectFrom(g *group, left *int) {
	for n := deliveryOf(g).ready.len(); n > 0 && *left > 0 && p.wanted() && p.examined < maxExamined; n-- {
		p.examined++
		part := deliveryOf(g).ready.take()
		if part == nil {
			return
		}
		p.pick(part, g, left)
	}
}

// wanted reports whether another partition may be picked. Lanes that are only
// sealed give nothing, so they do not count as partitions.
func (p *popPlan) wanted() bool {
	giving := 0
	for _, c := range p.picked {
		if !c.skipTrimmed {
			giving++
		}
	}
	return giving < p.limits.partitions && len(p.picked) < p.limits.partitions+maxSkips
}

// pick keeps a lane as a candidate if it looks good.
func (p *popPlan) pick(part *partition, g *group, left *int) {
	c := p.spare
	if c == nil {
		c = new(candidate)
	}
	*c, p.spare = candidate{p: part, g: g, max: *left}, nil
	switch p.prepare(c, p.svc.cfg.PopMaxBytes) {
	case outcomeNone:
		p.spare = c
		return
	case outcomeLoad:
		*left -= min(*left, c.atMost())
	case outcomeReady:
		*left -= len(c.msgs)
	}
	p.picked = append(p.picked, c)
}

// maxRounds bounds how often a pop that could claim something reads more for
// its other candidates.
const maxRounds = 3

// requestMoreReads is a claim on trial: it notes what candidates need next, now that the
// first answers of the disk are there, so that one which needs more is not left
// out when the others could claim.
func (p *popPlan) requestMoreReads() {
	if p.rounds >= maxRounds {
		return
	}
	p.rounds++
	left := p.limits.batch
	for _, c := range p.picked {
		if left <= 0 {
			return
		}
		c.max = left
		if p.prepare(c, p.svc.cfg.PopMaxBytes) == outcomeReady {
			left -= len(c.msgs)
		}
	}
}

// atMost bounds what a candidate may give once it has been read.
func (c *candidate) atMost() int {
	if c.g.conflation {
		return 1
	}
	return int(c.p.pending(c.pos.committed))
}

// needsDisk reports whether a candidate cannot go on without reading.
func (p *popPlan) needsDisk() bool {
	if p.lookup.pending() || p.heads.pending() {
		return true
	}
	for _, c := range p.picked {
		if c.view != nil && c.got == nil {
			return true
		}
	}
	return false
}

// read reads what the candidates and the finder need, outside the lock.
func (p *popPlan) read() error {
	if g := p.unswept; g != nil {
		p.unswept = nil
		p.svc.locked(func() { p.svc.continueSweep(g) })
	}
	if err := p.lookup.load(); err != nil {
		return err
	}
	if err := p.heads.load(); err != nil {
		return err
	}
	bytes, other := p.svc.cfg.PopMaxBytes, int64(maxPageOtherBytes)
	for _, c := range p.picked {
		if c.view == nil || c.got != nil {
			continue
		}
		c.view.other = other
		msgs, err := p.readOn(c, max(bytes, 0))
		other = c.view.other
		if isDamage(err) && !p.req.Pinned {
			// The other lanes are served.
			c.got, c.damage = []segment.Message{}, err
			continue
		}
		if err != nil {
			return err
		}
		for i := range msgs {
			bytes -= int64(len(msgs[i].Payload))
		}
		c.got = msgs
	}
	return nil
}

// readOn reads what a candidate needs, from where the pop before it on the same
// lane has stopped if that is still known.
func (p *popPlan) readOn(c *candidate, maxBytes int64) ([]segment.Message, error) {
	key := cursorKey{c.p.id, c.g.id}
	if at, known := p.svc.bookmarks.Take(key); known {
		c.view.at = at
	}
	msgs, err := c.view.read(maxBytes)
	if at := c.view.at; at.Inside() {
		p.svc.bookmarks.Put(key, at, at.Size())
		c.view.at = &segment.Bookmark{}
	}
	return msgs, err
}

// drop gives the candidates back: each lane is looked at again.
func (p *popPlan) drop() {
	for _, c := range p.picked {
		c.release()
		if c.p.ordinal >= 0 && p.svc.state.groups[c.g.id] == c.g {
			p.svc.delivery.updateReadiness(c.p, c.g)
		}
	}
	p.picked = p.picked[:0]
}

// claim turns candidates into a result, in one record. It reports whether
// the pop has its answer.
func (p *popPlan) claim() bool {
	svc := p.svc
	rec := svc.begin()
	lease := svc.newID(rec.timestamp)
	left, bytes, other := p.limits.batch, svc.cfg.PopMaxBytes, int64(maxPageOtherBytes)
	rest := p.picked[:0]
	var taken []*candidate
	for _, c := range p.picked {
		if left <= 0 || bytes <= 0 || other <= 0 {
			rest = append(rest, c)
			continue
		}
		c.max = left
		v := p.prepare(c, bytes)
		if v == outcomeReady && c.head {
			var ready bool
			if ready = svc.deadLetterHead(rec, p.heads, c.p, c.g, c.pos.cursor, c.headAt); ready {
				p.acted = true
				c.release()
				continue
			}
			v = outcomeLoad
		}
		switch v {
		case outcomeLoad:
			rest = append(rest, c)
		case outcomeReady:
			taken = append(taken, c)
			c.msgs = chargeOther(c.msgs, &other)
			p.add(rec, c, lease)
			left -= len(c.msgs)
			for i := range c.msgs {
				bytes -= int64(len(c.msgs[i].Payload))
			}
		}
		if v == outcomeNone {
			c.release()
		}
	}
	p.picked = rest
	p.conclude(rec, lease)
	for _, c := range taken {
		c.release()
	}
	if len(p.result.Messages) > 0 {
		p.drop()
		return true
	}
	return false
}

// add plans the claim of a candidate.
func (p *popPlan) add(rec *record, c *candidate, lease queend.ID) {
	if c.skipTrimmed {
		p.acted = true
		cur := c.copyCursor()
		cur.committed = c.p.end - 1
		rec.add(&cursorSet{partition: c.p.id, cursor: cur})
		return
	}
	cur := p.claimedCursor(rec.timestamp, c, lease)
	rec.add(&cursorSet{partition: c.p.id, cursor: cur})
	rec.totals.PopMessages += uint64(len(c.msgs))
	var traffic Traffic
	countDelivered(&traffic, rec.timestamp, c.msgs, p.req.AutoAck)
	if !slices.ContainsFunc(p.result.giveBack, func(x claimed) bool { return x.p.queue == c.p.queue }) {
		traffic.PopRequests = 1
	}
	p.svc.traffic.recordTraffic(c.p.queue, rec.timestamp, &traffic)
	attempt := 1
	if !p.req.AutoAck {
		attempt = int(cur.inflight.attempts)
	}
	from := &DeliveredFrom{Queue: c.p.queue.name, Partition: c.p.name, PartitionUUID: c.p.uuid, Attempt: attempt}
	p.result.Messages = slices.Grow(p.result.Messages, len(c.msgs))
	for i := range c.msgs {
		p.result.Messages = append(p.result.Messages, Delivered{&c.msgs[i], from})
	}
	delete(deliveryOf(c.g).hints, c.p.id)
	delete(deliveryOf(c.g).damaged, c.p.id)
	p.result.Claimed++
	p.result.giveBack = append(p.result.giveBack, claimed{c.p, c.g, c.pos.cursor, len(c.msgs)})
	if p.waiter != nil && p.waiter.wokenFor == c.p && p.waiter.wokenGroup == c.g {
		p.waiter.wokenFor, p.waiter.wokenGroup = nil, nil
	}
}

// copyCursor is a row of its own with what the candidate's row holds.
func (c *candidate) copyCursor() cursor {
	cur := cursor{group: c.g.id, committed: c.pos.committed}
	if c.pos.cursor != nil {
		cur = *c.pos.cursor
		if cur.inflight != nil {
			l := *cur.inflight
			cur.inflight = &l
		}
	}
	return cur
}

// claimedCursor is the row after the claim (R2, R7, R10).
func (p *popPlan) claimedCursor(now int64, c *candidate, lease queend.ID) cursor {
	cur := c.copyCursor()
	cur.lastDelivery = now
	last := c.msgs[len(c.msgs)-1].Offset
	if p.req.AutoAck {
		cur.committed = last
		if cur.inflight != nil {
			cur.inflight = &inflight{retry: cur.inflight.retry}
			if cur.inflight.retry == 0 {
				cur.inflight = nil
			}
		}
		return cur
	}
	if cur.inflight == nil {
		cur.inflight = &inflight{}
	}
	l := cur.inflight
	p.countAttempt(l, c, last)
	l.lease, l.leaseUntil, l.claimed = lease, now+p.leaseLength(c.p.queue), now
	l.batchEnd = last
	l.conflated = c.g.conflation
	l.notBefore = 0
	return cur
}

// countAttempt counts a delivery: one higher when it begins where the last
// one began or inside its span (R10), and per head message on queues with a
// delivery limit (A3).
func (p *popPlan) countAttempt(l *inflight, c *candidate, last queend.Offset) {
	again := l.attempts > 0 && c.from >= l.attemptStart && c.from <= l.attemptEnd
	if c.p.queue.options.MaxDeliveries > 0 {
		if again {
			l.isolate = max(l.isolate, l.attemptEnd)
		}
		if l.isolate < c.from {
			l.isolate = 0
		}
		if l.headOffset == c.from {
			l.headAttempts++
		} else {
			l.headOffset, l.headAttempts = c.from, 1
		}
	}
	// A conflated claim delivers only the newest message, but it begins at the cursor.
	if again || c.g.conflation && c.pos.redelivers(c.p) {
		l.attempts++
	} else {
		l.attempts = 1
	}
	l.attemptStart, l.attemptEnd = c.from, last
}

// leaseLength is how long the lease of a claim lasts (R5), in microseconds.
func (p *popPlan) leaseLength(q *queue) int64 {
	seconds := p.req.LeaseSeconds
	if seconds <= 0 && !p.req.Discovery {
		seconds = q.options.LeaseTime
	}
	if seconds <= 0 {
		seconds = implicitLeaseSeconds
	}
	return min(seconds, maxLeaseSeconds) * Second
}

// maxLeaseSeconds keeps instants far from overflow: a hundred years.
const maxLeaseSeconds = 100 * 365 * 24 * 3600

// conclude commits what was planned and completes the result.
func (p *popPlan) conclude(rec *record, lease queend.ID) {
	if len(p.result.Messages) > 0 {
		rec.totals.PopRequests++
		if !p.req.AutoAck {
			p.result.LeaseID = lease
		}
		if p.label != nil {
			g := p.result.giveBack[0].g
			p.result.Conflation = g.conflation
			p.result.Conflict = p.req.Conflation && !g.conflation
		}
	}
	p.lsn = p.svc.commit(rec)
}

// decrypt opens the payloads of the result, outside the lock (R101).
func (p *popPlan) decrypt() {
	for i := range p.result.Messages {
		p.svc.keys.decryptMessage(p.result.Messages[i].Message)
	}
}

// deliveryLimit is the error of a dead letter that nobody acked (A3).
const deliveryLimit = "delivery limit reached"

// deadLetterHead takes the message a claim would begin with, at head above the
// cursor of r, out of the way because it was delivered as often as the queue
// allows (A3): filed, or dropped with the dead letter queue off. It
// adds the events to the bundle; ready is false when the message must be
// loaded first. r has no live lease; it is not changed.
func (svc *consumeService) deadLetterHead(rec *record, messages *messageLoader, p *partition, g *group, cur *cursor, head queend.Offset) (ready bool) {
	next := cur.clone()
	next.committed = head
	next.inflight.release()
	next.inflight.retry, next.inflight.notBefore = 0, 0
	next.inflight.resetAttempts()
	if filesDeadLetters(&p.queue.options) {
		m, found, ready := messages.get(p, head)
		if !ready {
			return false
		}
		if found {
			svc.deadLetters.fileDeadLetter(rec, g, p, &deadLetterEntry{
				failure: failure{at: head, text: deliveryLimit, retries: cur.inflight.retry, attempts: cur.inflight.headAttempts}, m: m,
			})
		}
	}
	next.normalize()
	rec.add(&cursorSet{partition: p.id, cursor: *next})
	return true
}

// countDelivered counts messages that a pop takes at now.
func countDelivered(t *Traffic, now int64, msgs []segment.Message, autoAck bool) {
	t.PopMessages += int64(len(msgs))
	if autoAck {
		t.AutoAcked += int64(len(msgs))
	}
	for i := range msgs {
		lag := max(now-msgs[i].Time, 0)
		t.LagCount++
		t.LagTotal += lag
		t.LagMax = max(t.LagMax, lag)
	}
}

// bookmarkBytes bounds the decoded segment data that pops keep for the next pop of the
// same group and partition.
const bookmarkBytes = 32 << 20
