package retention

import (
	"queend"
	"queend/internal/state"
)

// This file is lossleased.go for jobs, each of which keeps its own lease when it is removed (P9).

// countRunning counts the jobs in [from, end) that engine.Discard leaves to their workers. The cursor may be nil.
func countRunning(cur *state.Cursor, from, end queend.Offset, now int64) (n int64) {
	for span := range cur.Jobs().Overlapping(from, end) {
		if span.Leased(now) && !span.Received {
			n += new(span.Within(from, end)).Len()
		}
	}
	return n
}

// SpansReplaced settles the removed jobs whose live lease an event ends. They are lost unless they are done, in which
// case span is nil.
func (c *LossCounter) SpansReplaced(
	p *state.Partition, g *state.Group, replaced []*state.JobSpan, span *state.JobSpan,
) {
	key, now := cursorKey{p.ID, g.ID}, p.LastUse
	r, waits := c.running[key]
	if stillRuns := span != nil && span.Leased(now); !waits || stillRuns {
		return
	}
	for _, old := range replaced {
		if old.First >= r.end || !old.Leased(now) {
			continue
		}
		n := min(new(old.Within(0, r.end)).Len(), r.messages)
		r.messages -= n
		if span != nil {
			c.add(p.Queue, g.Name, r.reason, n, now)
		}
	}
	c.running[key] = r
}

// settleExpiredJobs counts the removed jobs whose lease has ended in another way.
func (c *LossCounter) settleExpiredJobs(now int64) {
	for key, r := range c.running {
		var left int64
		if p, g := c.state.Partitions.Get(key.partition), c.state.Groups[key.group]; p != nil && g != nil {
			left = min(countRunning(p.Cursors.Find(g.ID), 0, r.end, now), r.messages)
			c.add(p.Queue, g.Name, r.reason, r.messages-left, now)
		}
		c.running[key] = leasedRemoval{r.end, left, r.reason}
		if left == 0 {
			delete(c.running, key)
		}
	}
}
