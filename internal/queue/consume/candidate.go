package consume

import (
	"cmp"
	"errors"
	"slices"

	"queend"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// candidate is a partition that a pop has taken from a group's ready queue. It does not reserve the
// partition: the state may change while the pop reads from disk, so prepare checks it again.
type candidate struct {
	partition  *state.Partition
	group      *state.Group
	taking     delivery.Taking
	queueTurn  delivery.QueueTurn
	max        int   // the most messages to claim
	noRoom     bool  // the claim found no room for it in the response, or within the limits
	readsAhead bool  // its first message is unwanted, so more may be
	cold       bool  // its next message is offloaded
	postponed  bool  // the bucket was slow or memory short, so the partition goes back to the ready queue
	damage     error // why its messages are damaged or unavailable
	asOf       int64 // the time of the first attempt, by which all attempts judge delayedProcessing
	pos        delivery.Position
	from       queend.Offset     // the first message of the claim
	msgs       []segment.Message // the batch that prepare has found
	fromTail   []segment.Message // what an earlier prepare has decoded
	read       reading
	jobs       *jobClaim // nil unless it delivers jobs
	portion    int       // of jobs in one turn, or 0 if it has only one turn
	reserved   int       // the messages that it was picked for
}

// DamagePause is how long pops skip an unreadable partition and serve the others.
const DamagePause = 5 * state.Second

// markDamaged remembers that a partition is unreadable, until a claim on it succeeds.
func markDamaged(g *state.Group, p *state.Partition, err error) {
	if delivery.Of(g).Damaged == nil {
		delivery.Of(g).Damaged = map[queend.PartitionID]error{}
	}
	if delivery.Of(g).Damaged[p.ID] == nil {
		traffic.NoteChange(g.Queue) // the queue's gauges change, although no event is logged
	}
	delivery.Of(g).Damaged[p.ID] = err
}

// overtaken reports whether the cursor has changed during the candidate's read, so that a seek may have passed the damage.
func (c *candidate) overtaken() bool { return c.partition.Cursors.Find(c.group.ID) != c.pos.Cursor }

// noteDamage shows the diagnosis the damage with which a pinned pop fails, and returns err.
func (p *popPlan) noteDamage(err error) error {
	if p.req.Pinned && store.IsDamage(err) {
		p.svc.engine.Locked(func() {
			for _, c := range p.picked {
				if !c.overtaken() {
					markDamaged(c.group, c.partition, err)
				}
			}
		})
	}
	return err
}

// damageError returns the error of an unreadable partition, which a pop must report instead of an
// empty result.
func (p *popPlan) damageError() error {
	for _, g := range p.groups() {
		if p.svc.delivery.Paused(g) {
			continue
		}
		for id, err := range delivery.Of(g).Damaged {
			if lost := p.svc.state.Partitions.Get(id); lost == nil || lost.Retained() == 0 || p.isOver(err) {
				delete(delivery.Of(g).Damaged, id)
				continue
			}
			if len(p.pinned) == 0 || slices.Contains(p.pinned, p.svc.state.Partitions.Get(id)) {
				return cause(err)
			}
		}
	}
	return nil
}

// locate finds the group's position in a candidate. It returns actionDeliver unless the state of either prevents that.
func (p *popPlan) locate(c *candidate) action {
	svc, now := p.svc, p.svc.engine.Now()
	if c.postponed || !p.exists(c) || c.group.Paused(now) {
		return actionDrop
	}
	if c.damage != nil && c.overtaken() {
		c.damage = nil
	}
	if c.damage != nil {
		why := c.damage
		if errors.Is(why, store.ErrUnavailable) {
			why = outage{why, now + DamagePause + state.Second}
		}
		markDamaged(c.group, c.partition, why)
		svc.delivery.Arm(c.partition, c.group, now+DamagePause)
		return actionDrop
	}
	if svc.delivery.Examine(c.partition, c.group, now) != delivery.Ready {
		return actionDrop
	}
	pos, exact := delivery.PositionOf(p.lookup, c.group, c.partition)
	c.pos, c.from = pos, pos.Next
	c.cold = pos.Next < c.partition.LocalStart()
	if !exact || p.waitsForThaw(c.partition.Queue) {
		return actionLoad
	}
	if c.jobs != nil { // their selection finds the times itself
		return p.updateHint(c, c.partition.End)
	}
	return p.updateHint(c, pos.Next)
}

// exists reports whether neither the partition nor the group of a candidate has been deleted.
func (p *popPlan) exists(c *candidate) bool {
	return c.partition.Listed && p.svc.state.Groups[c.group.ID] == c.group
}

// waitsForThaw reports whether a queue is frozen, or the one to which a receive may redrive its messages.
func (p *popPlan) waitsForThaw(q *state.Queue) bool {
	r := p.req.Receive
	forRedrive := r != nil && p.lookup.WaitsFor(state.QueueKey{Tenant: q.Tenant, Name: r.RedriveTo})
	waits := forRedrive || p.lookup.WaitsFor(q.QueueKey)
	p.yielded = p.yielded || waits
	return waits
}

// atLimit reports whether the first message of the claim has reached the delivery limit (A3).
func (c *candidate) atLimit() bool {
	return c.pos.AtLimit(c.group, c.partition) && c.pos.Cursor.Inflight.HeadOffset == c.from
}

// visibleUntil returns the latest push time of a message that delayedProcessing no longer holds back (R50).
func (p *popPlan) visibleUntil(c *candidate) int64 {
	delay := c.partition.Queue.Options.DelayedProcessing * state.Second
	if delay <= 0 {
		return state.Never
	}
	c.asOf = cmp.Or(c.asOf, p.svc.engine.Now())
	return c.asOf - delay
}

// gather puts the next messages of a candidate into msgs, including those that are delayed or have expired.
func (p *popPlan) gather(c *candidate, maxBytes int64) action {
	visible, reserved := p.visibleUntil(c), c.partition.Reservations()
	if c.isolated(c.from) {
		c.max = 1
	}
	want := c.max
	if c.readsAhead {
		want += maxExpired
	}
	if c.group.Filter != nil {
		return p.gatherMatching(c, want)
	}
	if c.group.Conflation {
		newest, known := p.newest(c.partition, visible)
		if !known {
			return actionLoad
		}
		c.from = reserved.Previous(c.group.Name, newest)
		if c.from < c.pos.Next {
			return p.armForDelayed(c, c.pos.Next)
		}
		newest = c.from
		c.from = p.svc.state.AvoidCancelled(c.partition, c.group, c.pos.Next, newest)
		p.examined += int(min(newest-c.from, 2*state.MaxAvoided))
	}
	if c.atLimit() {
		return p.gatherHead(c)
	}
	// A batch ends before a message that is reserved for another group.
	marks := c.pos.Cursor.Marks()
	end := reserved.Until(c.group.Name, c.from, min(endOfBatch(marks, c.from, want), c.partition.End))
	if !p.fetch(c, int(end-c.from), maxBytes) {
		return actionLoad
	}
	if len(marks.DoneFrom(c.from)) > 0 {
		c.msgs = slices.DeleteFunc(slices.Clone(c.msgs), func(m segment.Message) bool { return marks.IsDone(m.Offset) })
	}
	return actionDeliver
}

// gatherHead finds the message that has reached the delivery limit, for its dead letter. It is read before the claim,
// because a pop that has claimed other partitions reads no more.
func (p *popPlan) gatherHead(c *candidate) action {
	c.max = 0 // a dead letter takes no room in the batch
	switch {
	case !state.FilesDeadLetters(&c.partition.Queue.Options):
	case !p.fetch(c, 1, 0):
		return actionLoad
	case len(c.msgs) == 0 || c.msgs[0].Offset != c.from:
		return actionDrop
	}
	return actionDeadLetter
}

// fetch fills msgs from the tail or from an earlier read. If neither has them, it starts a read and returns false.
func (p *popPlan) fetch(c *candidate, want int, maxBytes int64) bool {
	switch {
	case c.partition.InTail(c.from):
		same := want > 0 && len(c.fromTail) == want && c.fromTail[0].Offset == c.from
		if !same || payloadBytes(c.fromTail) > maxBytes {
			c.fromTail = readFromTail(c.partition, c.from, want, maxBytes)
		}
		c.msgs = c.fromTail
	case c.read.covers(c, want):
		c.msgs = c.read.first(want)
	default:
		c.read.start(c, want, p.svc.store.View(c.partition, c.from, int64(want)))
		return false
	}
	return true
}

// maxPassed bounds the messages that a claim reads only to leave them out, because they are done (A19).
const maxPassed = 256

// endOfBatch returns the offset after the first n messages from an offset on that are not done, or an earlier
// one if too many are done in between.
func endOfBatch(marks *state.Marks, from queend.Offset, n int) queend.Offset {
	end, passed := from+queend.Offset(n), queend.Offset(0)
	for _, done := range marks.DoneFrom(from) {
		size := done.Last + 1 - done.First
		if passed += size; done.First >= end || passed > maxPassed {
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
func (p *popPlan) newest(part *state.Partition, visible int64) (queend.Offset, bool) {
	if part.LastPush <= visible {
		return part.End - 1, true
	}
	off, known := p.lookup.FirstAt(part, visible+1)
	return off - 1, known
}

// armForDelayed sets a timer for when message first becomes visible. Finding its timestamp may
// need a disk read.
func (p *popPlan) armForDelayed(c *candidate, first queend.Offset) action {
	at, known := p.lookup.TimeAt(c.partition, first)
	if !known {
		return actionLoad
	}
	p.svc.delivery.Arm(c.partition, c.group, at+c.partition.Queue.Options.DelayedProcessing*state.Second)
	return actionDrop
}

// visibleOnly returns msgs without those that are still delayed (R50). It also rechecks the window buffer, now
// that the first timestamp is known.
func (p *popPlan) visibleOnly(c *candidate) []segment.Message {
	if len(c.msgs) > 0 && !c.group.Conflation {
		if due := p.svc.delivery.VisibleAt(c.partition, c.pos, c.msgs[0].Time, true); due > p.svc.engine.Now() {
			p.svc.delivery.Arm(c.partition, c.group, due)
			return nil
		}
	}
	visible := p.visibleUntil(c)
	for i := range c.msgs {
		if c.msgs[i].Time > visible {
			return c.msgs[:i]
		}
	}
	return c.msgs
}

// readFromTail decodes up to limit messages and maxBytes of payload, but at least one.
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

// drop ends a candidate, of which a committed claim has delivered some messages or none.
func (p *popPlan) drop(c *candidate, delivered int) {
	c.read.end(c.group)
	p.endJobs(c)
	p.svc.delivery.EndTaking(&c.taking, delivered)
}

// limit sets the most messages of a candidate, given how many the pop still wants. It returns false if a flow
// policy allows none.
func (p *popPlan) limit(c *candidate, left int) bool {
	if c.group.Conflation {
		left = 1
	}
	c.max = min(p.mostFrom(c.partition, c.group, left), p.svc.delivery.Allowance(&c.taking))
	return c.max > 0
}

// updateHint saves what the pop has read from disk as a readiness hint, and checks readiness again
// with it. next is the first pending offset.
func (p *popPlan) updateHint(c *candidate, next queend.Offset) action {
	svc, o := p.svc, &c.partition.Queue.Options
	hint := delivery.Hint{Seed: c.group.SeedFor(c.partition), Committed: c.pos.Committed, First: queend.NoOffset}
	learned := false
	if c.pos.Cursor == nil {
		_, known := store.ImpliedOffset(c.group, c.partition, nil)
		learned = !known
	}
	newest := c.partition.LastPush + max(o.DelayedProcessing, o.WindowBuffer)*state.Second
	if next < min(c.partition.End, c.partition.TailFrom()) && newest > svc.engine.Now() {
		at, known := delivery.KnownTimestamp(c.group, c.partition, next)
		if !known {
			if at, known = p.lookup.TimeAt(c.partition, next); !known {
				return actionLoad
			}
		}
		hint.First, hint.Time, learned = next, at, true
	}
	if known, seen := delivery.Of(c.group).Hints[c.partition.ID]; seen && c.jobs != nil {
		hint.First, hint.Time = known.First, known.Time
	}
	if learned {
		delivery.Of(c.group).SetHint(c.partition.ID, hint)
		if svc.delivery.Examine(c.partition, c.group, svc.engine.Now()) != delivery.Ready {
			return actionDrop
		}
	}
	return actionDeliver
}
