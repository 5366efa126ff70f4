package broker

import (
	"queend"
	"queend/segment"
)

// candidate is a lane that a pop has taken out of the ring to look at closely.
// It holds nothing: whatever happens to the lane meanwhile, prepare finds out.
type candidate struct {
	p           *partition
	g           *group
	max         int // messages it may give
	seen        *cursor
	pos         position
	from        queend.Offset // first message of the claim
	skipTrimmed bool          // nothing is retained: the cursor goes to the end (R9)
	head        bool          // the message the claim would begin with was delivered too often (A3)
	headAt      queend.Offset // that message
	msgs        []segment.Message
	view        *view // of [from, ...), to be read or read
	got         []segment.Message
	want        int   // messages that view asks for
	asOf        int64 // when it was first looked at, so that every round asks about the same instant
	// damage says that what it would give is damaged on disk.
	damage error
}

// outcome is what a closer look at a candidate gave.
type outcome uint8

const (
	_            outcome = iota
	outcomeNone          // nothing for this pop now
	outcomeReady         // msgs, seal or head can be acted on
	outcomeLoad          // the view or the finder must read first
)

// damagePause is how long a lane that cannot be read is left alone, in
// microseconds: pops of the whole queue serve the others meanwhile.
const damagePause = 5 * Second

// markDamaged remembers that a lane cannot be read, until it gives something.
func markDamaged(g *group, p *partition, err error) {
	if deliveryOf(g).damaged == nil {
		deliveryOf(g).damaged = map[queend.PartitionID]error{}
	}
	deliveryOf(g).damaged[p.id] = err
}

// damageError is why a pop that found nothing may not say that there is nothing:
// one of its lanes cannot be read.
func (p *popPlan) damageError() error {
	for _, g := range p.groups() {
		for id, err := range deliveryOf(g).damaged {
			if lost := p.svc.state.partitions.get(id); lost == nil || lost.retained() == 0 {
				delete(deliveryOf(g).damaged, id)
				continue
			}
			if p.pinned == nil || p.pinned.id == id {
				return err
			}
		}
	}
	return nil
}

// prepare looks closely at a candidate. maxBytes bounds the payload it may
// give, after one message.
func (p *popPlan) prepare(c *candidate, maxBytes int64) outcome {
	svc, now := p.svc, p.svc.now()
	c.msgs, c.skipTrimmed, c.head = nil, false, false
	if c.p.ordinal < 0 || svc.state.groups[c.g.id] != c.g {
		return outcomeNone
	}
	if c.damage != nil {
		markDamaged(c.g, c.p, c.damage)
		svc.delivery.arm(c.p, c.g, now+damagePause)
		return outcomeNone
	}
	if status, due := svc.delivery.readinessOf(c.p, c.g, now); status != partitionReady {
		if status == partitionWaiting {
			svc.delivery.arm(c.p, c.g, due)
		}
		return outcomeNone
	}
	c.pos = position{cursor: c.p.cursors.find(c.g.id)}
	if c.pos.cursor != nil {
		c.pos.committed = c.pos.cursor.committed
	} else {
		var known bool
		if c.pos.committed, known = svc.store.impliedOffset(c.g, c.p, p.lookup); !known {
			return outcomeLoad
		}
	}
	next := c.pos.next(c.p)
	if seen := p.inspect(c, next); seen != outcomeReady {
		return seen
	}
	if next >= c.p.end {
		c.skipTrimmed = c.p.empty() && c.pos.committed < c.p.end-1
		if c.skipTrimmed || c.pos.cursor != nil {
			return readyIf(c.skipTrimmed)
		}
		return outcomeNone
	}
	if !c.g.conflation && c.overDelivered(next) {
		return outcomeReady
	}
	return p.gather(c, next, maxBytes)
}

func readyIf(ok bool) outcome {
	if ok {
		return outcomeReady
	}
	return outcomeNone
}

// overDelivered notes and reports whether the message the claim would begin
// with has had all its deliveries (A3).
func (c *candidate) overDelivered(first queend.Offset) bool {
	limit := c.p.queue.options.MaxDeliveries
	if limit <= 0 || c.pos.cursor == nil || c.pos.cursor.inflight == nil {
		return false
	}
	l := c.pos.cursor.inflight
	c.head, c.headAt = l.headOffset == first && l.headAttempts >= limit, first
	return c.head
}

// gather collects the messages of the claim from the tail or from what was
// read, and cuts them at the first one that is not visible yet.
func (p *popPlan) gather(c *candidate, next queend.Offset, maxBytes int64) outcome {
	visible := p.svc.now() // of a queue without a delay everything is
	if delay := c.p.queue.options.DelayedProcessing * Second; delay > 0 {
		if c.asOf == 0 {
			c.asOf = visible
		}
		visible = c.asOf - delay
	}
	from, limit := next, c.max
	if c.isolated(next) {
		limit = 1
	}
	if c.g.conflation {
		var known bool
		if from, known = p.newest(c.p, visible); !known {
			return outcomeLoad
		}
		limit = 1
		if from < next {
			return p.hidden(c, next)
		}
		if c.overDelivered(from) {
			return outcomeReady
		}
	}
	limit = min(limit, int(c.p.end-from))
	switch {
	case c.p.inTail(from):
		c.msgs = readFromTail(c.p, from, limit, maxBytes)
	case c.got != nil && c.from == from && c.seen == c.pos.cursor && limit <= c.want:
		c.msgs = c.got[:min(limit, len(c.got))]
	default:
		c.release()
		c.from, c.seen, c.want = from, c.pos.cursor, limit
		c.view = p.svc.store.viewSpan(c.p, from, int64(limit))
		return outcomeLoad
	}
	c.from = from
	return p.visibleOnly(c, visible)
}

// isolated reports whether the queue wants this message alone: it is part of
// a span that was delivered before without an ack (A3).
func (c *candidate) isolated(next queend.Offset) bool {
	if c.p.queue.options.MaxDeliveries <= 0 || c.pos.cursor == nil || c.pos.cursor.inflight == nil {
		return false
	}
	return c.pos.redelivers(c.p) || next <= c.pos.cursor.inflight.isolate
}

// newest is the offset of the newest visible message (R71), below next when
// there is none.
func (p *popPlan) newest(part *partition, visible int64) (queend.Offset, bool) {
	if part.lastPush <= visible {
		return part.end - 1, true
	}
	off, known := p.lookup.firstAt(part, visible+1)
	return off - 1, known
}

// hidden arms the wheel for the first message of a lane that has none to
// show; its stamp may be on disk, then the answer comes with the next look.
func (p *popPlan) hidden(c *candidate, first queend.Offset) outcome {
	at, known := p.lookup.timeAt(c.p, first)
	if !known {
		return outcomeLoad
	}
	p.svc.delivery.arm(c.p, c.g, at+c.p.queue.options.DelayedProcessing*Second)
	return outcomeNone
}

// visibleOnly cuts what is not due (R50) and checks the window with the
// stamp that only reading gave.
func (p *popPlan) visibleOnly(c *candidate, visible int64) outcome {
	if len(c.msgs) == 0 {
		return outcomeNone
	}
	if !c.g.conflation {
		if due := p.svc.delivery.visibleAt(c.p, c.pos, c.msgs[0].Time, true); due > p.svc.now() {
			p.svc.delivery.arm(c.p, c.g, due)
			return outcomeNone
		}
	}
	for i := range c.msgs {
		if c.msgs[i].Time > visible && c.p.queue.options.DelayedProcessing > 0 {
			c.msgs = c.msgs[:i]
			break
		}
	}
	return readyIf(len(c.msgs) > 0)
}

// readFromTail decodes up to limit messages that are in memory, and stops at
// maxBytes of payload after at least one.
func readFromTail(p *partition, from queend.Offset, limit int, maxBytes int64) []segment.Message {
	msgs := make([]segment.Message, 0, limit)
	for m := range p.currentTail().messages(from) {
		maxBytes -= int64(len(m.Payload))
		if len(msgs) == limit || maxBytes < 0 && len(msgs) > 0 {
			break
		}
		msgs = append(msgs, m)
	}
	return msgs
}

// release lets go of the files the candidate reads.
func (c *candidate) release() {
	if c.view != nil {
		c.view.release()
		c.view = nil
	}
	c.got = nil
}

// inspect learns what the disk knows about a candidate whose first pending
// message is next, and looks at the lane once more with it.
func (p *popPlan) inspect(c *candidate, next queend.Offset) outcome {
	svc, o := p.svc, &c.p.queue.options
	s := readinessHint{seed: c.g.seedFor(c.p), committed: c.pos.committed, first: queend.NoOffset}
	news := false
	if c.pos.cursor == nil {
		_, known := svc.store.impliedOffset(c.g, c.p, nil)
		news = !known
	}
	newest := c.p.lastPush + max(o.DelayedProcessing, o.WindowBuffer)*Second
	if next < min(c.p.end, c.p.tailFrom()) && newest > svc.now() {
		at, known := knownTimestamp(c.g, c.p, next)
		if !known {
			if at, known = p.lookup.timeAt(c.p, next); !known {
				return outcomeLoad
			}
		}
		s.first, s.time, news = next, at, true
	}
	if !news {
		return outcomeReady
	}
	if deliveryOf(c.g).hints == nil {
		deliveryOf(c.g).hints = map[queend.PartitionID]readinessHint{}
	}
	deliveryOf(c.g).hints[c.p.id] = s
	status, due := svc.delivery.readinessOf(c.p, c.g, svc.now())
	if status == partitionWaiting {
		svc.delivery.arm(c.p, c.g, due)
	}
	return readyIf(status == partitionReady)
}
