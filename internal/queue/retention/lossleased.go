package retention

import (
	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// leasedRemoval stands for messages that were removed while a worker had them. They are lost only if
// the lease ends without completing them. Otherwise a full queue with a busy worker would report a
// loss for nearly every message that the worker handles.
type leasedRemoval struct {
	end      queend.Offset // the offset after the last of these messages
	messages int64
	reason   LossReason
}

type cursorKey struct {
	partition queend.PartitionID
	group     queend.GroupID
}

// awaitLease notes that the messages from one offset up to another are removed under a live lease.
func (c *LossCounter) awaitLease(p *state.Partition, g *state.Group, pos delivery.Position, from, end queend.Offset, reason LossReason) {
	n := pos.Count(g, p, from, end)
	if n == 0 {
		return
	}
	key := cursorKey{p.ID, g.ID}
	c.leased[key] = leasedRemoval{end, c.leased[key].messages + n, reason}
}

// CursorChanged settles the messages that were removed under a lease, if that lease has ended.
func (c *LossCounter) CursorChanged(p *state.Partition, g *state.Group, old, cur *state.Cursor) {
	if _, waits := c.leased[cursorKey{p.ID, g.ID}]; !waits {
		return
	}
	switch {
	case cur == nil || !old.Leased(p.LastUse):
		c.settle(p, g, old) // no ack has moved the cursor, however far it goes
	case !cur.HasLease() || cur.Inflight.Lease != old.Inflight.Lease:
		c.settle(p, g, cur)
	}
}

// settleExpired settles the removals whose lease has expired, for which there is no event.
func (c *LossCounter) settleExpired(now int64) {
	for key := range c.leased {
		p, g := c.state.Partitions.Get(key.partition), c.state.Groups[key.group]
		if p == nil || g == nil {
			delete(c.leased, key)
			continue
		}
		if cur := p.Cursors.Find(g.ID); !cur.Leased(now) {
			c.settle(p, g, cur)
		}
	}
}

// settle counts the removed messages that the cursor had not passed when its lease ended.
func (c *LossCounter) settle(p *state.Partition, g *state.Group, cur *state.Cursor) {
	key := cursorKey{p.ID, g.ID}
	r := c.leased[key]
	delete(c.leased, key)
	pending := int64(r.end-cur.Committed-1) - cur.Marks().CountDone(0, r.end)
	c.add(p.Queue, g.Name, r.reason, min(r.messages, pending), c.engine.Now())
}
