package consume

import (
	"slices"

	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/segment"
)

// maxSkips bounds the emptied partitions whose cursors one attempt advances, so that a pop after a
// large retention cycle does not hold the lock for long.
const maxSkips = 256

// MaxExamined bounds the ready queue entries that a pop examines in one hold of the lock. After a
// seek to the end, a million of them may be stale. Expired messages count too.
const MaxExamined = 4096

// popPicker is the part of a pop that takes partitions from the ready queues, and holds them as candidates. No other
// pop finds a candidate there, so each must end in drop, which a claim or returnCandidates calls.
type popPicker struct {
	pop *popPlan
	svc *Service
	req *PopRequest

	picked    []*candidate
	spare     *candidate         // an unused candidate, for reuse
	queueTurn delivery.QueueTurn // of the label's group that collect has reached
	heldBack  []*state.Partition // the pinned partitions that the pop has found undecryptable since it last parked

	examined  int   // ready queue entries and passed messages in this attempt, up to MaxExamined
	rounds    int   // calls of requestMoreReads so far, up to maxRounds
	refills   int   // calls of refill that have collected, since the pop last parked
	refillEnd int64 // the deadline for refilling the batch
}

// beginAttempt begins the count of what the pop examines in one hold of the lock, and forgets the last verdicts.
func (pk *popPicker) beginAttempt() {
	pk.examined = 0
	for _, c := range pk.picked {
		c.deliversAt = 0
	}
}

func (pk *popPicker) countExamined(n int) { pk.examined += n }

// exhaust makes the pop release the lock before it examines more.
func (pk *popPicker) exhaust() { pk.examined = MaxExamined }

func (pk *popPicker) isExhausted() bool { return pk.examined >= MaxExamined }

// examine counts a message that is passed instead of delivered towards MaxExamined.
func (pk *popPicker) examine(m *segment.Message) {
	pk.examined += 1 + (len(m.Payload)+len(m.Headers)+len(m.TxnID))/expiredBytes
}

// holdBack keeps a pinned pop from picking a partition until it has parked. It does not use the ready queue, and would
// read the same message again and again.
func (pk *popPicker) holdBack(part *state.Partition) {
	if pk.req.Pinned {
		pk.heldBack = append(pk.heldBack, part)
	}
}

// noteParked lifts the limits that last until the pop parks.
func (pk *popPicker) noteParked() { pk.refills, pk.heldBack = 0, nil }

// collect takes candidates from the ready queues, oldest first, until they could yield a number of messages.
func (pk *popPicker) collect(left int) {
	switch {
	case pk.pop.wait.stopsExamining():
	case pk.req.Pinned:
		for _, part := range pk.pop.pinned {
			if left > 0 && !pk.isExhausted() && !slices.Contains(pk.heldBack, part) {
				pk.pick(part, pk.pop.group, &left)
			}
		}
	case pk.pop.label != nil && pk.req.ByPriority:
		for _, g := range delivery.ByPriority(pk.pop.label) {
			if left <= 0 || len(pk.picked) >= pk.pop.limits.partitions {
				return
			}
			pk.queueTurn = delivery.OfLabel(pk.pop.label).TurnOf(g)
			pk.svc.delivery.TakeTurn(g)
			pk.collectFrom(g, &left)
		}
	case pk.pop.label != nil:
		label := delivery.OfLabel(pk.pop.label)
		for range label.Groups {
			if left <= 0 || len(pk.picked) >= pk.pop.limits.partitions {
				return
			}
			next := (label.Next + 1) % len(label.Groups)
			pk.queueTurn, label.Next = label.TurnOf(label.Groups[next]), next
			pk.collectFrom(label.Groups[next], &left)
		}
	default:
		pk.collectFrom(pk.pop.group, &left)
	}
}

func (pk *popPicker) collectFrom(g *state.Group, left *int) {
	if pk.svc.delivery.Paused(g) {
		return
	}
	for *left > 0 && pk.wantsMore() && !pk.isExhausted() {
		part := pk.svc.delivery.NextReady(g, !pk.req.AutoAck)
		if part == nil {
			return
		}
		pk.examined++
		pk.pick(part, g, left)
	}
}

// wantsMore reports whether another partition may be picked. Candidates that only skip trimmed
// offsets do not count against the partition limit.
func (pk *popPicker) wantsMore() bool {
	if len(pk.picked) < pk.pop.limits.partitions && !pk.pop.jobsArePartitions() {
		return true
	}
	giving, most := 0, pk.pop.limits.partitions+maxSkips
	for _, c := range pk.picked {
		gives := 1
		if c.jobs != nil {
			gives, most = pk.pop.parallel.partitionsOf(c.reserved), maxJobPartitions
		}
		if c.pos.Next < c.partition.End {
			giving += gives
		}
	}
	return giving < pk.pop.limits.partitions && len(pk.picked) < most
}

// pick keeps a partition as a candidate unless it has nothing to claim.
func (pk *popPicker) pick(part *state.Partition, g *state.Group, left *int) {
	c := pk.spare
	if c == nil {
		c = pk.svc.candidates.take()
	}
	*c = candidate{
		partition: part, group: g, taking: delivery.Taking{Partition: part, Group: g, Leases: !pk.req.AutoAck},
	}
	c.queueTurn, pk.spare = pk.queueTurn, c
	if pk.refills > 0 || part.Cursors.Find(g.ID).Parallel(part) { // only then can it be ready again
		if earlier := pk.findPicked(part, g); earlier != nil {
			pk.pickAgain(earlier, &c.taking, left)
			return
		}
	}
	if !pk.limit(c, *left) {
		pk.svc.delivery.Hold(&c.taking)
		return
	}
	pk.limitToPortion(c)
	n := 0
	switch v := pk.prepare(c); {
	case v.cutShort: // less urgent jobs must not take the place of those behind
		n = int(min(int64(c.max), c.pos.MostDeliverable(g, part)))
	case v.action == actionDeliver:
		n = len(c.msgs)
	case v.action == actionLoad:
		n = min(c.max, int(c.pos.Lag(c.group, c.partition)))
	case v.action == actionDrop && v.passTo == 0 && !v.passesJobs:
		pk.svc.delivery.Reserve(&c.taking, 0, false)
		return
	}
	c.reserved = n
	pk.svc.delivery.Reserve(&c.taking, n, !pk.req.Pinned)
	*left -= n
	pk.picked, pk.spare = append(pk.picked, c), nil
	pk.awaitNextTurn(c)
}

// prepare returns the verdict on a candidate as if it had the whole response to itself.
func (pk *popPicker) prepare(c *candidate) popVerdict {
	v := pk.pop.claim.prepare(c, pk.svc.engine.Config.PopMaxBytes)
	c.deliversAt = 0
	switch {
	case v.action != actionDeliver || v.passTo > 0 || len(v.unwanted) > 0 || v.passesJobs || v.cutShort:
	case c.jobs == nil:
		c.deliversAt = c.max
	case c.jobs.areAllNew: // the share of retries would depend on the size of the batch
		c.deliversAt = len(c.msgs) // the reservation lowers max to this
	}
	return v
}

// limit sets the most messages of a candidate, given how many the pop still wants. It returns false if a flow
// policy allows none.
func (pk *popPicker) limit(c *candidate, left int) bool {
	if c.group.Conflation {
		left = 1
	}
	c.max = min(pk.pop.mostFrom(c.partition, c.group, left), pk.svc.delivery.Allowance(&c.taking))
	return c.max > 0
}

// findPicked returns the candidate of a partition, or nil.
func (pk *popPicker) findPicked(part *state.Partition, g *state.Group) *candidate {
	for _, c := range pk.picked {
		if c.partition == part && c.group == g {
			return c
		}
	}
	return nil
}

// maxRounds bounds the extra reads of a pop that could already claim something.
const maxRounds = 3

// requestMoreReads examines the candidates again after a read, so that one that needs a further
// read is not starved by those that are ready.
func (pk *popPicker) requestMoreReads() {
	if pk.rounds >= maxRounds {
		return
	}
	pk.rounds++
	left := pk.pop.limits.batch
	for _, c := range pk.picked {
		if left > 0 && pk.limit(c, left) && pk.prepare(c).action == actionDeliver {
			left -= len(c.msgs)
		}
	}
}

// returnCandidates puts the candidates that are still ready back into their ready queues. If the response has no
// room for them, they go to the front, and their keys and queues keep their turns (FL16, FL41). So they do if another
// goroutine repeats the pop. A failed read, or a slow one from the bucket, must make way for other partitions (OS26).
func (pk *popPicker) returnCandidates() {
	isRepeated := pk.pop.handedOver && !pk.req.Pinned // a pinned pop has taken no turn
	keepsPlaces := len(pk.pop.result.Messages) > 0 || isRepeated
	first := pk.picked[:0]
	for _, c := range pk.picked {
		turn := c.taking.Turn()
		pk.drop(c, 0)
		if pk.pop.exists(c) {
			pk.svc.delivery.UpdateReadiness(c.partition, c.group)
			if keepsPlaces && !c.postponed {
				pk.svc.delivery.RestoreTurn(turn)
				first = append(first, c)
			}
		}
	}
	for _, c := range slices.Backward(first) {
		c.taking.PutFirst()
		isLeftOut := c.noRoom || isRepeated
		if isLeftOut && !slices.ContainsFunc(pk.pop.result.giveBack, func(x claimed) bool {
			return x.group == c.group
		}) {
			c.queueTurn.Restore(c.group)
		}
	}
	pk.picked = pk.picked[:0]
}

// keepOnly forgets all candidates but some. The caller ends the others.
func (pk *popPicker) keepOnly(rest []*candidate) { pk.picked = rest }

// keepWhatLacksMemory prepares a wait for memory, unless a read comes first. That candidate keeps its turn, or
// partitions with small messages would overtake it for as long as memory is short. The others are free meanwhile.
func (pk *popPicker) keepWhatLacksMemory() {
	if pk.pop.reader.needsDisk() {
		pk.pop.memory.forgetLack()
		return
	}
	pk.picked = slices.DeleteFunc(pk.picked, func(c *candidate) bool { return c == pk.pop.memory.lack.candidate })
	pk.returnCandidates()
	pk.picked = append(pk.picked, pk.pop.memory.lack.candidate)
}

// keepWhatIsFrozen prepares a wait for a thaw, during which other pops need the memory and the other candidates. The
// frozen ones keep their turns, but not what they have read.
func (pk *popPicker) keepWhatIsFrozen() {
	var frozen []*candidate
	pk.picked = slices.DeleteFunc(pk.picked, func(c *candidate) bool {
		isFrozen := pk.pop.exists(c) && pk.pop.reader.waitsForThaw(c.partition.Queue)
		if isFrozen {
			frozen = append(frozen, c)
		}
		return isFrozen
	})
	pk.returnCandidates()
	for _, c := range frozen {
		c.read.end(c.group)
		if c.jobs != nil {
			pk.pop.reader.endJobs(c)
			c.jobs = new(jobCandidate) // countReads must still see that it delivers jobs (R12)
		}
		c.msgs, c.fromTail = nil, nil
	}
	pk.picked = append(pk.picked, frozen...)
	pk.pop.memory.release()
}

// drop ends a candidate, of which a committed claim has delivered some messages or none.
func (pk *popPicker) drop(c *candidate, delivered int) {
	c.read.end(c.group)
	pk.pop.reader.endJobs(c)
	pk.svc.delivery.EndTaking(&c.taking, delivered)
}
