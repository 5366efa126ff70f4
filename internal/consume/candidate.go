package consume

import (
	"queend"
	"queend/internal/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// candidate is a lane that a pop has taken out of the ring to look at closely.
// It holds nothing: whatever happens to the lane meanwhile, prepare finds out.
type candidate struct {
	p           *state.Partition
	g           *state.Group
	max         int // messages it may give
	seen        *state.Cursor
	pos         delivery.Position
	from        queend.Offset // first message of the claim
	skipTrimmed bool          // nothing is retained: the cursor goes to the end (R9)
	head        bool          // the message the claim would begin with was delivered too often (A3)
	headAt      queend.Offset // that message
	msgs        []segment.Message
	view        *store.View // of [from, ...), to be read or read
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

// DamagePause is how long a lane that cannot be read is left alone, in
// microseconds: pops of the whole queue serve the others meanwhile.
const DamagePause = 5 * state.Second

// markDamaged remembers that a lane cannot be read, until it gives something.
func markDamaged(g *state.Group, p *state.Partition, err error) {
	if delivery.Of(g).Damaged == nil {
		delivery.Of(g).Damaged = map[queend.PartitionID]error{}
	}
	delivery.Of(g).Damaged[p.ID] = err
}

// damageError is why a pop that found nothing may not say that there is nothing:
// one of its lanes cannot be read.
func (p *popPlan) damageError() error {
	for _, g := range p.groups() {
		for id, err := range delivery.Of(g).Damaged {
			if lost := p.svc.State.Partitions.Get(id); lost == nil || lost.Retained() == 0 {
				delete(delivery.Of(g).Damaged, id)
				continue
			}
			if p.pinned == nil || p.pinned.ID == id {
				return err
			}
		}
	}
	return nil
}

// prepare looks closely at a candidate. maxBytes bounds the payload it may
// give, after one message.
func (p *popPlan) prepare(c *candidate, maxBytes int64) outcome {
	svc, now := p.svc, p.svc.Now()
	c.msgs, c.skipTrimmed, c.head = nil, false, false
	if c.p.Ordinal < 0 || svc.State.Groups[c.g.ID] != c.g {
		return outcomeNone
	}
	if c.damage != nil {
		markDamaged(c.g, c.p, c.damage)
		svc.delivery.Arm(c.p, c.g, now+DamagePause)
		return outcomeNone
	}
	if status, due := svc.delivery.ReadinessOf(c.p, c.g, now); status != delivery.Ready {
		if status == delivery.Waiting {
			svc.delivery.Arm(c.p, c.g, due)
		}
		return outcomeNone
	}
	c.pos = delivery.Position{Cursor: c.p.Cursors.Find(c.g.ID)}
	if c.pos.Cursor != nil {
		c.pos.Committed = c.pos.Cursor.Committed
	} else {
		var known bool
		if c.pos.Committed, known = svc.store.ImpliedOffset(c.g, c.p, p.lookup); !known {
			return outcomeLoad
		}
	}
	next := c.pos.Next(c.p)
	if seen := p.inspect(c, next); seen != outcomeReady {
		return seen
	}
	if next >= c.p.End {
		c.skipTrimmed = c.p.Empty() && c.pos.Committed < c.p.End-1
		if c.skipTrimmed || c.pos.Cursor != nil {
			return readyIf(c.skipTrimmed)
		}
		return outcomeNone
	}
	if !c.g.Conflation && c.overDelivered(next) {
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
	limit := c.p.Queue.Options.MaxDeliveries
	if limit <= 0 || c.pos.Cursor == nil || c.pos.Cursor.Inflight == nil {
		return false
	}
	l := c.pos.Cursor.Inflight
	c.head, c.headAt = l.HeadOffset == first && l.HeadAttempts >= limit, first
	return c.head
}

// gather collects the messages of the claim from the tail or from what was
// read, and cuts them at the first one that is not visible yet.
func (p *popPlan) gather(c *candidate, next queend.Offset, maxBytes int64) outcome {
	visible := p.svc.Now() // of a queue without a delay everything is
	if delay := c.p.Queue.Options.DelayedProcessing * state.Second; delay > 0 {
		if c.asOf == 0 {
			c.asOf = visible
		}
		visible = c.asOf - delay
	}
	from, limit := next, c.max
	if c.isolated(next) {
		limit = 1
	}
	if c.g.Conflation {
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
	limit = min(limit, int(c.p.End-from))
	switch {
	case c.p.InTail(from):
		c.msgs = readFromTail(c.p, from, limit, maxBytes)
	case c.got != nil && c.from == from && c.seen == c.pos.Cursor && limit <= c.want:
		c.msgs = c.got[:min(limit, len(c.got))]
	default:
		c.release()
		c.from, c.seen, c.want = from, c.pos.Cursor, limit
		c.view = p.svc.store.View(c.p, from, int64(limit))
		return outcomeLoad
	}
	c.from = from
	return p.visibleOnly(c, visible)
}

// isolated reports whether the queue wants this message alone: it is part of
// a span that was delivered before without an ack (A3).
func (c *candidate) isolated(next queend.Offset) bool {
	if c.p.Queue.Options.MaxDeliveries <= 0 || c.pos.Cursor == nil || c.pos.Cursor.Inflight == nil {
		return false
	}
	return c.pos.Redelivers(c.p) || next <= c.pos.Cursor.Inflight.Isolate
}

// newest is the offset of the newest visible message (R71), below next when
// there is none.
func (p *popPlan) newest(part *state.Partition, visible int64) (queend.Offset, bool) {
	if part.LastPush <= visible {
		return part.End - 1, true
	}
	off, known := p.lookup.FirstAt(part, visible+1)
	return off - 1, known
}

// hidden arms the wheel for the first message of a lane that has none to
// show; its stamp may be on disk, then the answer comes with the next look.
func (p *popPlan) hidden(c *candidate, first queend.Offset) outcome {
	at, known := p.lookup.TimeAt(c.p, first)
	if !known {
		return outcomeLoad
	}
	p.svc.delivery.Arm(c.p, c.g, at+c.p.Queue.Options.DelayedProcessing*state.Second)
	return outcomeNone
}

// visibleOnly cuts what is not due (R50) and checks the window with the
// stamp that only reading gave.
func (p *popPlan) visibleOnly(c *candidate, visible int64) outcome {
	if len(c.msgs) == 0 {
		return outcomeNone
	}
	if !c.g.Conflation {
		if due := p.svc.delivery.VisibleAt(c.p, c.pos, c.msgs[0].Time, true); due > p.svc.Now() {
			p.svc.delivery.Arm(c.p, c.g, due)
			return outcomeNone
		}
	}
	for i := range c.msgs {
		if c.msgs[i].Time > visible && c.p.Queue.Options.DelayedProcessing > 0 {
			c.msgs = c.msgs[:i]
			break
		}
	}
	return readyIf(len(c.msgs) > 0)
}

// readFromTail decodes up to limit messages that are in memory, and stops at
// maxBytes of payload after at least one.
func readFromTail(p *state.Partition, from queend.Offset, limit int, maxBytes int64) []segment.Message {
	msgs := make([]segment.Message, 0, limit)
	for m := range p.CurrentTail().Messages(from) {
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
		c.view.Release()
		c.view = nil
	}
	c.got = nil
}

// inspect learns what the disk knows about a candidate whose first pending
// message is next, and looks at the lane once more with it.
func (p *popPlan) inspect(c *candidate, next queend.Offset) outcome {
	svc, o := p.svc, &c.p.Queue.Options
	s := delivery.Hint{Seed: c.g.SeedFor(c.p), Committed: c.pos.Committed, First: queend.NoOffset}
	news := false
	if c.pos.Cursor == nil {
		_, known := svc.store.ImpliedOffset(c.g, c.p, nil)
		news = !known
	}
	newest := c.p.LastPush + max(o.DelayedProcessing, o.WindowBuffer)*state.Second
	if next < min(c.p.End, c.p.TailFrom()) && newest > svc.Now() {
		at, known := delivery.KnownTimestamp(c.g, c.p, next)
		if !known {
			if at, known = p.lookup.TimeAt(c.p, next); !known {
				return outcomeLoad
			}
		}
		s.First, s.Time, news = next, at, true
	}
	if !news {
		return outcomeReady
	}
	if delivery.Of(c.g).Hints == nil {
		delivery.Of(c.g).Hints = map[queend.PartitionID]delivery.Hint{}
	}
	delivery.Of(c.g).Hints[c.p.ID] = s
	status, due := svc.delivery.ReadinessOf(c.p, c.g, svc.Now())
	if status == delivery.Waiting {
		svc.delivery.Arm(c.p, c.g, due)
	}
	return readyIf(status == delivery.Ready)
}
