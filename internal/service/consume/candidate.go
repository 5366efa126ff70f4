package consume

import (
	"cmp"
	"errors"
	"slices"

	"queend"
	"queend/internal/core/delivery"
	"queend/internal/core/state"
	"queend/internal/core/store"
	"queend/internal/core/traffic"
	"queend/segment"
)

// candidate is a partition that a pop has taken from a group's ready queue. It does not reserve the
// partition: the state may change while the pop reads from disk, so prepare checks it again.
type candidate struct {
	partition   *state.Partition
	group       *state.Group
	taking      delivery.Taking
	queueTurn   delivery.QueueTurn
	max         int  // the most messages to claim
	passesOnly  bool // it was picked with nothing to deliver, so nothing is reserved for it
	noRoom      bool // the claim found no room for it in the response, or within the limits
	counted     bool // its read is counted in the group's Reads
	loadedFor   *state.Cursor
	pos         delivery.Position
	from        queend.Offset    // first message of the claim
	skipTrimmed bool             // nothing is retained for the group: move the cursor to the end (R9)
	atLimit     bool             // the first message has reached the delivery limit (A3)
	headAt      queend.Offset    // the offset of that message
	head        *segment.Message // that message, if the queue keeps dead letters
	msgs        []segment.Message
	expired     []segment.Message // the expired messages before msgs (FL44)
	readsAhead  bool              // its first message has expired, so more may have
	view        *store.View       // the pending or finished read from disk, which starts at from and fills loaded
	loaded      []segment.Message
	want        int        // messages requested from view
	asOf        int64      // the time of the first attempt, by which all attempts judge delayedProcessing
	cold        bool       // its next message is offloaded
	passed      bool       // the bucket was slow or memory short, so the partition goes back to the ready queue
	filtering   *filtering // nil unless its group has a filter
	// damage is set if its messages are damaged or unavailable.
	damage error
}

// outcome is the result of examining a candidate.
type outcome uint8

const (
	_            outcome = iota
	outcomeNone          // nothing to claim now
	outcomeReady         // msgs, expired, skipTrimmed or atLimit is set, or messages do not match the filter
	outcomeLoad          // the view or the lookup must load first
)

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
		p.svc.Locked(func() {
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
			if lost := p.svc.State.Partitions.Get(id); lost == nil || lost.Retained() == 0 || p.isOver(err) {
				delete(delivery.Of(g).Damaged, id)
				continue
			}
			if p.pinned == nil || p.pinned.ID == id {
				return cause(err)
			}
		}
	}
	return nil
}

// prepare decides what the pop can claim from a candidate. maxBytes bounds the payloads, but one
// message is always allowed.
func (p *popPlan) prepare(c *candidate, maxBytes int64) outcome {
	svc, now := p.svc, p.svc.Now()
	c.msgs, c.expired, c.skipTrimmed, c.atLimit = nil, nil, false, false
	if c.passed || c.partition.Ordinal < 0 || svc.State.Groups[c.group.ID] != c.group || c.group.Paused(now) {
		return outcomeNone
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
		return outcomeNone
	}
	if svc.delivery.Examine(c.partition, c.group, now) != delivery.Ready {
		return outcomeNone
	}
	pos, exact := delivery.PositionOf(p.lookup, c.group, c.partition)
	c.pos, c.cold = pos, pos.Next < c.partition.LocalStart()
	if !exact || p.waitsForThaw(c.partition.Queue) {
		return outcomeLoad
	}
	next := pos.Next
	if seen := p.updateHint(c, next); seen != outcomeReady {
		return seen
	}
	if next >= c.partition.End {
		c.skipTrimmed = c.pos.Committed < c.partition.End-1
		return readyIf(c.skipTrimmed)
	}
	return p.gather(c, next, maxBytes)
}

// waitsForThaw reports whether a queue is frozen, or the one to which a receive may redrive its messages.
func (p *popPlan) waitsForThaw(q *state.Queue) bool {
	r := p.req.Receive
	forRedrive := r != nil && p.lookup.WaitsFor(state.QueueKey{Tenant: q.Tenant, Name: r.RedriveTo})
	waits := forRedrive || p.lookup.WaitsFor(q.QueueKey)
	p.yielded = p.yielded || waits
	return waits
}

func readyIf(ok bool) outcome {
	if ok {
		return outcomeReady
	}
	return outcomeNone
}

// overDelivered records and reports whether message first has reached the delivery limit (A3).
func (c *candidate) overDelivered(first queend.Offset) bool {
	c.atLimit = c.pos.AtLimit(c.group, c.partition) && c.pos.Cursor.Inflight.HeadOffset == first
	c.headAt = first
	return c.atLimit
}

// gather collects the visible messages of the claim, from the tail or from an earlier read.
func (p *popPlan) gather(c *candidate, next queend.Offset, maxBytes int64) outcome {
	visible := p.svc.Now()
	if delay := c.partition.Queue.Options.DelayedProcessing * state.Second; delay > 0 {
		c.asOf = cmp.Or(c.asOf, visible)
		visible = c.asOf - delay
	}
	from, limit, reserved := next, c.max, c.partition.Reservations()
	if c.isolated(next) {
		limit = 1
	}
	if c.group.Filter != nil {
		return p.gatherMatching(c, from, limit, visible, maxBytes)
	}
	if c.group.Conflation {
		var known bool
		if from, known = p.newest(c.partition, visible); !known {
			return outcomeLoad
		}
		from, limit = reserved.Previous(c.group.Name, from), 1
		if from < next {
			return p.armForDelayed(c, next)
		}
	}
	if c.overDelivered(from) {
		return p.gatherHead(c)
	}
	most := limit
	if c.readsAhead {
		limit += maxExpired
	}
	// A batch ends before a message that is reserved for another group.
	marks := c.pos.Cursor.Marks()
	limit = int(reserved.Until(c.group.Name, from, min(endOfBatch(marks, from, limit), c.partition.End)) - from)
	switch {
	case c.partition.InTail(from):
		c.msgs = readFromTail(c.partition, from, limit, maxBytes)
	case c.loaded != nil && c.from == from && c.loadedFor == c.pos.Cursor && limit <= c.want:
		c.msgs = c.loaded[:min(limit, len(c.loaded))]
	default:
		c.release()
		c.from, c.loadedFor, c.want = from, c.pos.Cursor, limit
		c.view = p.svc.store.View(c.partition, from, int64(limit))
		return outcomeLoad
	}
	c.from = from
	if len(marks.DoneFrom(from)) > 0 {
		c.msgs = slices.DeleteFunc(slices.Clone(c.msgs), func(m segment.Message) bool { return marks.IsDone(m.Offset) })
	}
	return p.deliverable(c, most, visible, maxBytes)
}

// gatherHead finds the message that has reached the delivery limit, for its dead letter. It is read before the claim,
// because a pop that has claimed other partitions reads no more.
func (p *popPlan) gatherHead(c *candidate) outcome {
	switch {
	case !state.FilesDeadLetters(&c.partition.Queue.Options):
	case c.partition.InTail(c.headAt):
		c.head = new(c.partition.Tail.Message(c.headAt))
	case len(c.loaded) > 0 && c.loaded[0].Offset == c.headAt:
		c.head = &c.loaded[0]
	case c.loaded != nil && c.from == c.headAt && c.loadedFor == c.pos.Cursor:
		return outcomeNone
	default:
		c.release()
		c.from, c.loadedFor, c.want = c.headAt, c.pos.Cursor, 1
		c.view = p.svc.store.View(c.partition, c.headAt, 1)
		return outcomeLoad
	}
	return outcomeReady
}

// deliverable cuts the gathered messages to a batch without those that are delayed or have expired.
func (p *popPlan) deliverable(c *candidate, most int, visible, maxBytes int64) outcome {
	if v := p.visibleOnly(c, visible); v != outcomeReady || !c.readsAhead && !c.partition.ExpiresFrom(c.from) {
		return v
	}
	if c.splitExpired(most, p.svc.Now()); len(c.expired) > 0 && !c.readsAhead && !c.group.Conflation {
		c.readsAhead = true
		return p.prepare(c, maxBytes)
	}
	return outcomeReady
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
func (p *popPlan) armForDelayed(c *candidate, first queend.Offset) outcome {
	at, known := p.lookup.TimeAt(c.partition, first)
	if !known {
		return outcomeLoad
	}
	p.svc.delivery.Arm(c.partition, c.group, at+c.partition.Queue.Options.DelayedProcessing*state.Second)
	return outcomeNone
}

// visibleOnly drops messages that are still delayed (R50). It also rechecks the window buffer, now
// that the first timestamp is known.
func (p *popPlan) visibleOnly(c *candidate, visible int64) outcome {
	if len(c.msgs) == 0 {
		return outcomeNone
	}
	if !c.group.Conflation {
		if due := p.svc.delivery.VisibleAt(c.partition, c.pos, c.msgs[0].Time, true); due > p.svc.Now() {
			p.svc.delivery.Arm(c.partition, c.group, due)
			return outcomeNone
		}
	}
	for i := range c.msgs {
		if c.msgs[i].Time > visible && c.partition.Queue.Options.DelayedProcessing > 0 {
			c.msgs = c.msgs[:i]
			break
		}
	}
	return readyIf(len(c.msgs) > 0)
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

// release ends the candidate's read, and unpins its files.
func (c *candidate) release() {
	if c.counted {
		c.counted = false
		delivery.Of(c.group).Reads.End()
	}
	if c.view != nil {
		c.view.Release()
		c.view = nil
	}
	c.loaded = nil
}

// drop ends a candidate, of which a committed claim has delivered some messages or none.
func (p *popPlan) drop(c *candidate, delivered int) {
	c.release()
	p.svc.delivery.EndTaking(&c.taking, delivered)
}

// limit sets the most messages of a candidate, given how many the pop still wants. It returns false if a flow
// policy allows none.
func (p *popPlan) limit(c *candidate, left int) bool {
	c.max = min(p.mostFrom(c.partition, left), p.svc.delivery.Allowance(&c.taking))
	return c.max > 0
}

// updateHint saves what the pop has read from disk as a readiness hint, and checks readiness again
// with it. next is the first pending offset.
func (p *popPlan) updateHint(c *candidate, next queend.Offset) outcome {
	svc, o := p.svc, &c.partition.Queue.Options
	hint := delivery.Hint{Seed: c.group.SeedFor(c.partition), Committed: c.pos.Committed, First: queend.NoOffset}
	learned := false
	if c.pos.Cursor == nil {
		_, known := store.ImpliedOffset(c.group, c.partition, nil)
		learned = !known
	}
	newest := c.partition.LastPush + max(o.DelayedProcessing, o.WindowBuffer)*state.Second
	if next < min(c.partition.End, c.partition.TailFrom()) && newest > svc.Now() {
		at, known := delivery.KnownTimestamp(c.group, c.partition, next)
		if !known {
			if at, known = p.lookup.TimeAt(c.partition, next); !known {
				return outcomeLoad
			}
		}
		hint.First, hint.Time, learned = next, at, true
	}
	if !learned {
		return outcomeReady
	}
	delivery.Of(c.group).SetHint(c.partition.ID, hint)
	return readyIf(svc.delivery.Examine(c.partition, c.group, svc.Now()) == delivery.Ready)
}
