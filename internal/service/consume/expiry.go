package consume

import (
	"slices"

	"queend"
	"queend/internal/core/delivery"
	"queend/internal/core/state"
	"queend/internal/core/traffic"
	"queend/internal/service/deadletter"
	"queend/segment"
)

// A message with a lifetime expires for a group when a claim finds it too old (FL43 to FL46).

const (
	// maxExpired is how many messages a claim reads beyond its batch once the first has expired.
	maxExpired = 256
	// expiredBytes is the size of expired messages that counts as one entry towards MaxExamined.
	expiredBytes = 4 << 10
)

// splitExpired moves the expired messages at the front of msgs to expired. The batch after them has at most a
// number of messages, and ends before the next one that has expired.
func (c *candidate) splitExpired(most int, now int64) {
	first := 0
	for first < len(c.msgs) && state.Expiry(&c.msgs[first]) <= now {
		first++
	}
	c.expired, c.msgs = c.msgs[:first], c.msgs[first:min(first+most, len(c.msgs))]
	if end := slices.IndexFunc(c.msgs, func(m segment.Message) bool { return state.Expiry(&m) <= now }); end >= 0 {
		c.msgs = c.msgs[:end]
	}
}

// passExpired plans moving the cursor past the expired messages of a candidate, whose claim then begins there. It
// returns false and plans nothing if this hold of the lock has done enough.
func (p *popPlan) passExpired(rec *state.Record, c *candidate) bool {
	if p.examined >= MaxExamined {
		return false
	}
	before := c.copyCursor()
	for i := range c.expired {
		m := &c.expired[i]
		p.examine(m)
		if c.partition.Queue.Options.FileExpired {
			p.fileExpired(rec, c, &before, m)
		}
	}
	last := c.expired[len(c.expired)-1].Offset
	if c.filtering != nil { // those that do not match lie between the expired ones, and after them
		last = c.nextMatch(last+1) - 1
		delivery.Of(c.group).Filtered += uint64(c.pos.Count(c.group, c.partition, c.from, last+1)) - uint64(len(c.expired))
	}
	delivery.Of(c.group).Expired += uint64(len(c.expired))
	p.pass(rec, c, last)
	return true
}

// pass plans moving the cursor of a candidate past the messages up to last, without delivering them.
func (p *popPlan) pass(rec *state.Record, c *candidate, last queend.Offset) {
	cur := new(c.copyCursor()).Passed(last)
	rec.Add(&state.CursorSet{Partition: c.partition.ID, Cursor: *cur})
	c.from = cur.Committed + 1
	c.pos = delivery.Position{Cursor: cur, Committed: cur.Committed, Next: c.from}
	p.cursorMoved = true
	traffic.NoteChange(c.partition.Queue)
}

// examine counts a message that is passed instead of delivered towards MaxExamined.
func (p *popPlan) examine(m *segment.Message) {
	p.examined += 1 + (len(m.Payload)+len(m.Headers)+len(m.TxnID))/expiredBytes
}

// fileExpired makes an expired message a dead letter, with the counts of its earlier deliveries.
func (p *popPlan) fileExpired(rec *state.Record, c *candidate, cur *state.Cursor, m *segment.Message) {
	failure := deadletter.Failure{At: m.Offset, Text: deadletter.Expired, LastError: cur.LastError(m.Offset)}
	if f := cur.InflightOrZero(); f.Attempts > 0 && m.Offset <= f.AttemptEnd {
		failure.Attempts = f.Attempts
		if m.Offset == c.from {
			failure.Retries = f.Retry
		}
	}
	p.svc.deadLetters.File(rec, c.group.Name, c.partition, &deadletter.Entry{Message: *m, Failure: failure})
	p.filed = true
}

// awaitRoom slows a pop that files very many expired messages down to the speed of the log and the flush. It is
// never refused, because the messages behind them must be delivered even from a full disk.
func (p *popPlan) awaitRoom() error {
	if !p.filed {
		return nil
	}
	p.filed = false
	if release, err := p.svc.Admit(p.ctx, 0); err == nil {
		release()
	}
	return p.svc.Await(p.ctx, p.lsn)
}

// endDelayAtExpiry shortens the retry delay of a cursor that an ack has planned, so that a message holds up its
// partition no longer than it lives (FL44). It returns false if the message must be loaded first.
func (a *ackPlan) endDelayAtExpiry(target *ackTarget, cur *state.Cursor) (ready bool) {
	p := target.Partition
	if cur == target.cursor || cur.InflightOrZero().NotBefore == 0 || !p.ExpiresFrom(cur.Committed+1) {
		return true
	}
	next := p.Reservations().Next(target.Group.Name, max(cur.Committed+1, p.Start))
	if target.Group.Conflation {
		next = max(next, cur.Inflight.AttemptEnd)
	}
	m, found, ready := a.messages.Get(p, next)
	if found && ready {
		cur.Inflight.NotBefore = min(cur.Inflight.NotBefore, state.Expiry(&m))
	}
	return ready
}
