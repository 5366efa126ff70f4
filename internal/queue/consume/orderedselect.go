package consume

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/segment"
)

// prepare is popClaim.prepare for an ordered candidate.
func (oc *orderedClaim) prepare(c *candidate, maxBytes int64) (v popVerdict) {
	c.msgs = nil
	oc.pop.reader.endJobs(c) // in case the queue has been switched back
	if a := oc.locate(c); a != actionDeliver {
		return popVerdict{action: a}
	}
	if c.pos.Cursor.Unconverted(c.partition) {
		return popVerdict{action: actionConvert}
	}
	if end := c.partition.End; c.from >= end { // nothing is retained for the group (R9)
		if c.pos.Committed < end-1 {
			v.passTo = end
		}
		return v
	}
	if a := oc.gather(c, maxBytes); a != actionDeliver {
		return popVerdict{action: a}
	}
	c.msgs = oc.visibleOnly(c)
	mayBeWithdrawn := oc.svc.state.HasCancels(c.partition) || oc.svc.state.HasSuperseded(c.partition)
	if c.readsAhead || c.partition.ExpiresFrom(c.from) || mayBeWithdrawn {
		v.unwanted = oc.splitUnwanted(c, oc.svc.engine.Now())
	}
	next := c.from
	if n := len(v.unwanted); n > 0 {
		if !c.readsAhead && !c.group.Conflation {
			c.readsAhead = true
			return oc.prepare(c, maxBytes)
		}
		next = v.unwanted[n-1].Offset + 1
	}
	if match := c.read.nextMatch(next); match > c.from {
		v.passTo = match
	}
	if n := oc.decryptable(c); n < len(c.msgs) {
		if n == 0 && v.passTo == 0 {
			return oc.claim.holdBack(c, c.msgs[0].Offset)
		}
		c.msgs = c.msgs[:n]
	}
	if len(c.msgs) > 0 {
		v.action = actionDeliver
	}
	return v
}

// locate is popClaim.locate with the hint, which has the time of the first pending message if that may be delayed.
func (oc *orderedClaim) locate(c *candidate) action {
	if a := oc.claim.locate(c); a != actionDeliver {
		return a
	}
	part, o, next := c.partition, &c.partition.Queue.Options, c.pos.Next
	hint, learned := c.positionHint()
	newest := part.LastPush + max(o.DelayedProcessing, o.WindowBuffer)*state.Second
	if next < min(part.End, part.TailFrom()) && newest > oc.svc.engine.Now() {
		at, known := delivery.KnownTimestamp(c.group, part, next)
		if !known {
			at, known = oc.pop.reader.lookup.TimeAt(part, next)
		}
		if !known {
			return actionLoad
		}
		hint.First, hint.Time, learned = next, at, true
	}
	if learned {
		return oc.claim.saveHint(c, hint)
	}
	return actionDeliver
}

// atLimit reports whether the first message of the claim has reached the delivery limit (A3).
func (c *candidate) atLimit() bool {
	return c.pos.AtLimit(c.group, c.partition) && c.pos.Cursor.Inflight.HeadOffset == c.from
}

// visibleUntil returns the latest push time of a message that delayedProcessing no longer holds back (R50).
func (oc *orderedClaim) visibleUntil(c *candidate) int64 {
	delay := c.partition.Queue.Options.DelayedProcessing * state.Second
	if delay <= 0 {
		return state.Never
	}
	c.asOf = cmp.Or(c.asOf, oc.svc.engine.Now())
	return c.asOf - delay
}

// gather puts the next messages of a candidate into msgs, including those that are delayed or have expired.
func (oc *orderedClaim) gather(c *candidate, maxBytes int64) action {
	visible, reserved := oc.visibleUntil(c), c.partition.Reservations()
	if c.isolated(c.from) {
		c.max = 1
	}
	want := c.max
	if c.readsAhead {
		want += maxExpired
	}
	if c.group.Filter != nil {
		return oc.gatherMatching(c, want)
	}
	if c.group.Conflation {
		newest, known := oc.newest(c.partition, visible)
		if !known {
			return actionLoad
		}
		c.from = reserved.Previous(c.group.Name, newest)
		if c.from < c.pos.Next {
			return oc.armForDelayed(c, c.pos.Next)
		}
		newest = c.from
		c.from = oc.svc.state.AvoidCancelled(c.partition, c.group, c.pos.Next, newest)
		oc.pop.picker.countExamined(int(min(newest-c.from, 2*state.MaxAvoided)))
	}
	if c.atLimit() {
		return oc.gatherHead(c)
	}
	// A batch ends before a message that is reserved for another group.
	marks := c.pos.Cursor.Marks()
	end := reserved.Until(c.group.Name, c.from, min(endOfBatch(marks, c.from, want), c.partition.End))
	if !oc.pop.reader.fetch(c, int(end-c.from), maxBytes) {
		return actionLoad
	}
	if len(marks.DoneFrom(c.from)) > 0 {
		c.msgs = slices.DeleteFunc(slices.Clone(c.msgs), func(m segment.Message) bool { return marks.IsDone(m.Offset) })
	}
	return actionDeliver
}

// gatherHead finds the message that has reached the delivery limit, for its dead letter. It is read before the claim,
// because a pop that has claimed other partitions reads no more.
func (oc *orderedClaim) gatherHead(c *candidate) action {
	c.max = 0 // a dead letter takes no room in the batch
	switch {
	case !readsHead(&c.partition.Queue.Options):
	case !oc.pop.reader.fetch(c, 1, 0):
		return actionLoad
	case len(c.msgs) == 0 || c.msgs[0].Offset != c.from:
		return actionDrop
	}
	return actionDeadLetter
}

// maxPassed bounds the messages that a claim reads only to leave them out, because they are done (A19).
const maxPassed = 256

// endOfBatch returns the offset after the first n messages from an offset on that are not done, or an earlier
// one if too many are done in between.
func endOfBatch(marks *state.Marks, from queend.Offset, n int) queend.Offset {
	end, passed := from+queend.Offset(n), queend.Offset(0)
	for _, done := range marks.DoneFrom(from) {
		size := done.Last + 1 - done.First
		passed += size
		if done.First >= end || passed > maxPassed {
			return min(end, done.First)
		}
		end += size
	}
	return end
}

// isolated reports whether a message must be delivered alone, because the queue has a delivery
// limit and an earlier batch with this message was not acked (A3).
func (c *candidate) isolated(next queend.Offset) bool {
	if c.partition.Queue.Options.MaxDeliveries <= 0 || c.pos.Cursor == nil || c.pos.Cursor.Inflight == nil {
		return false
	}
	return c.pos.Redelivers() || max(next, 1) <= c.pos.Cursor.Inflight.Isolate // 0 means none
}

// newest returns the offset of the newest visible message (R71), and whether that is known without
// a disk read.
func (oc *orderedClaim) newest(part *state.Partition, visible int64) (queend.Offset, bool) {
	if part.LastPush <= visible {
		return part.End - 1, true
	}
	off, known := oc.pop.reader.lookup.FirstAt(part, visible+1)
	return off - 1, known
}

// armForDelayed sets a timer for when message first becomes visible. Finding its timestamp may
// need a disk read.
func (oc *orderedClaim) armForDelayed(c *candidate, first queend.Offset) action {
	at, known := oc.pop.reader.lookup.TimeAt(c.partition, first)
	if !known {
		return actionLoad
	}
	oc.svc.delivery.Arm(c.partition, c.group, at+c.partition.Queue.Options.DelayedProcessing*state.Second)
	return actionDrop
}

// visibleOnly returns msgs without those that are still delayed (R50). It also rechecks the window buffer, now
// that the first timestamp is known.
func (oc *orderedClaim) visibleOnly(c *candidate) []segment.Message {
	if len(c.msgs) > 0 && !c.group.Conflation {
		if due := oc.svc.delivery.VisibleAt(c.partition, c.pos, c.msgs[0].Time, true); due > oc.svc.engine.Now() {
			oc.svc.delivery.Arm(c.partition, c.group, due)
			return nil
		}
	}
	visible := oc.visibleUntil(c)
	for i := range c.msgs {
		if c.msgs[i].Time > visible {
			return c.msgs[:i]
		}
	}
	return c.msgs
}
