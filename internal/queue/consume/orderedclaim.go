package consume

import (
	"queend"
	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/segment"
)

// orderedClaim is the part of a claim for ordered partitions. It delivers one batch from the cursor on, and leases the
// whole partition for it. All that it changes is in the cursor, which it logs whole.
type orderedClaim struct {
	pop   *popPlan
	svc   *Service
	req   *PopRequest
	claim *popClaim

	origins []DeliveredFrom // the memory for those of the result
}

// carryOut adds what a verdict on a candidate changes to the record and the result.
func (oc *orderedClaim) carryOut(rec *state.Record, c *candidate, v *popVerdict, lease queend.ID, left *room) {
	oc.pass(rec, c, v)
	switch v.action {
	case actionDeliver:
		if !oc.req.AutoAck && oc.svc.Sources.mayBeRunner(c.group) {
			c.msgs = c.inRunnerOrder(&oc.svc.state.Clock)
		}
		oc.claim.admit(rec, c, left)
		left.partitions--
		oc.claim.noteClaimed(rec, c, oc.lease(rec, c, lease))
	case actionDeadLetter:
		oc.deadLetterHead(rec, c)
	case actionConvert:
		state.ConvertToJobs(rec, c.partition, c.group, c.pos.Cursor)
		oc.claim.cursorMoved = true
	case actionDrop, actionLoad, actionRequeue, actionRedrive:
	}
}

// pass plans moving the cursor past the messages that a verdict leaves out. The claim then begins there.
func (oc *orderedClaim) pass(rec *state.Record, c *candidate, v *popVerdict) {
	if v.passTo == 0 {
		return
	}
	expired := oc.expire(rec, c, v.unwanted)
	if c.read.filtering != nil && c.from < v.passTo {
		c.countUnmatched(v.passTo, len(v.unwanted))
		if c.read.nextMatch(c.from) > c.from {
			oc.pop.wait.notePassing()
		}
	}
	oc.movePast(rec, c, v.passTo-1, outcome.Skipped, expired...)
}

// movePast ends the messages up to last as kind says, unless they are cancelled or have an end of their own.
func (oc *orderedClaim) movePast(
	rec *state.Record, c *candidate, last queend.Offset, kind outcome.Kind, own ...outcome.Entry,
) {
	cur := new(c.copyCursor()).Passed(last)
	outcome.Finish(oc.svc.engine, rec, &outcome.Step{
		Group: c.group, Partition: c.partition, Before: c.pos.CursorFor(c.group), Cursor: cur, Kind: kind, Own: own,
	})
	c.from = cur.Committed + 1
	c.pos = delivery.Position{Cursor: cur, Committed: cur.Committed, Next: c.from}
	oc.claim.cursorMoved = true
	traffic.NoteChange(c.partition.Queue)
}

// lease plans the claim of an ordered candidate, and adds its messages to the result.
func (oc *orderedClaim) lease(rec *state.Record, c *candidate, lease queend.ID) claimed {
	oc.claim.noteLost(rec, c, c.msgs)
	var unmatched *state.Marks
	if c.read.filtering != nil {
		unmatched = c.markUnmatched()
	}
	cur := oc.claimedCursor(rec.Timestamp, c, lease, unmatched)
	delivery.PlanTrial(c.group, c.pos.Cursor, &cur)
	if oc.req.AutoAck || unmatched != nil {
		oc.claim.finish(rec, c, &outcome.Step{Cursor: new(cur), Unmatched: unmatched.DoneFrom(0)})
	} else {
		rec.AddCursor(c.partition.ID, &cur)
	}
	oc.origins = append(oc.origins, deliveredFrom(c.partition))
	from := &oc.origins[len(oc.origins)-1]
	from.Attempt, from.marks = 1, cur.Marks()
	if !oc.req.AutoAck {
		from.Attempt = int(cur.Inflight.Attempts)
	}
	for i := range c.msgs {
		oc.pop.result.Messages = append(oc.pop.result.Messages, Delivered{&c.msgs[i], from})
	}
	delete(delivery.Of(c.group).Damaged, c.partition.ID)
	if c.partition.Name == state.DefaultPartition && c.msgs[len(c.msgs)-1].Offset+1 < c.partition.End {
		oc.pop.result.Serial = true
	}
	before := c.pos.Cursor.Within(c.partition.Start)
	return claimed{partition: c.partition, group: c.group, before: before, messages: len(c.msgs)}
}

// copyCursor returns a deep copy of the candidate's stored or implied cursor, without the state of removed messages.
func (c *candidate) copyCursor() state.Cursor {
	cur := state.Cursor{Group: c.group.ID, Committed: c.pos.Committed}
	if c.pos.Cursor != nil {
		cur = *c.pos.Cursor.Within(c.partition.Start)
		if cur.Inflight != nil {
			cur.Inflight = new(*cur.Inflight)
		}
	}
	return cur
}

// claimedCursor returns the cursor after the claim (R2, R7, R10).
func (oc *orderedClaim) claimedCursor(now int64, c *candidate, lease queend.ID, unmatched *state.Marks) state.Cursor {
	cur := c.copyCursor()
	cur.LastDelivery = now
	last := c.msgs[len(c.msgs)-1].Offset
	if c.read.filtering != nil {
		cur = *cur.Clone()
		cur.Inflight.Marks = unmatched
	}
	if oc.req.AutoAck {
		if cur.Inflight != nil {
			return *cur.Passed(last)
		}
		cur.Committed = last
		return cur
	}
	if cur.Inflight == nil {
		cur = *cur.CloneInto(&oc.svc.claimedCursor)
	}
	inflight := cur.Inflight
	oc.countAttempt(inflight, c, last)
	inflight.Lease, inflight.LeaseUntil, inflight.Claimed = lease, now+oc.claim.leaseLength(c.partition.Queue), now
	oc.claim.noteLeaseEnd(inflight.LeaseUntil, now)
	inflight.LeaseUntil = oc.claim.limitRun(c.partition.Queue, now, inflight.LeaseUntil)
	inflight.BatchEnd, inflight.Worker = last, oc.req.Caller.Worker
	inflight.Conflated = c.group.Conflation
	inflight.NotBefore = 0
	if oc.req.Receive != nil {
		inflight.Marks = countReceived(inflight.Marks, c.msgs, now)
	} else if inflight.Marks != nil {
		inflight.Marks = endTimeouts(inflight.Marks)
	}
	cur.PassMarks()
	return cur
}

// countAttempt raises the delivery attempt if the claim begins within the previous batch (R10).
// It also counts the delivery of the first message as lost, until an ack takes that back (A3).
func (oc *orderedClaim) countAttempt(inflight *state.Inflight, c *candidate, last queend.Offset) {
	again := inflight.Attempts > 0 && c.from >= inflight.AttemptStart && c.from <= inflight.AttemptEnd
	if c.partition.Queue.Options.MaxDeliveries > 0 {
		if again {
			inflight.Isolate = max(inflight.Isolate, inflight.AttemptEnd)
		}
		if inflight.Isolate < c.from {
			inflight.Isolate = 0
		}
	}
	switch {
	case !oc.claim.countsLosses(c.partition.Queue):
		inflight.HeadOffset, inflight.HeadAttempts = 0, 0
	case inflight.HeadOffset == c.from:
		inflight.HeadAttempts++
	default:
		inflight.HeadOffset, inflight.HeadAttempts = c.from, 1
	}
	// A conflated claim delivers only the newest message, but it begins at the cursor.
	conflatedAgain := c.group.Conflation && c.pos.Redelivers()
	if again || conflatedAgain {
		inflight.Attempts++
	} else {
		inflight.Attempts = 1
	}
	inflight.AttemptStart, inflight.AttemptEnd = c.from, last
}

// readsHead reports whether a message at the delivery limit is read before it is given up. Otherwise one that is
// damaged can be dropped too.
func readsHead(o *state.Options) bool { return state.FilesDeadLetters(o) || o.OnFailure != "" }

// deadLetterHead moves the cursor of a candidate past its head, which has reached the delivery limit (A3).
// The message is filed, or dropped if the queue keeps no dead letters.
func (oc *orderedClaim) deadLetterHead(rec *state.Record, c *candidate) {
	cur, o := c.pos.Cursor, &c.partition.Queue.Options
	oc.claim.noteLost(rec, c, []segment.Message{{Offset: c.from}})
	var own []outcome.Entry
	switch {
	case oc.svc.state.IsCancelled(c.partition, c.group, c.from):
	case !readsHead(o):
		traffic.CountOutcome(c.partition.Queue, traffic.Failed, 1)
	case !state.FilesDeadLetters(o) || c.msgs[0].Gone:
		traffic.CountOutcome(c.partition.Queue, traffic.Failed, 1)
		end := outcome.Ended(outcome.Dropped, c.partition, c.from, c.msgs[0].TxnID,
			new(c.pos.Standing(c.partition, c.from)))
		end.Error = deliveryLimit
		own = append(own, end)
	default:
		traffic.CountOutcome(c.partition.Queue, traffic.Failed, 1)
		failure := deadletter.Failure{
			At: c.from, Text: deliveryLimit, LastError: cur.LastError(c.from), Started: cur.Inflight.Claimed,
			Retries: cur.Inflight.Retry, Attempts: cur.Inflight.HeadAttempts, Worker: cur.Inflight.Worker,
		}
		letter := deadletter.Entry{Message: c.msgs[0], Failure: failure}
		_, end := oc.svc.deadLetters.File(rec, c.group.Name, c.partition, &letter)
		own = append(own, end)
	}
	oc.movePast(rec, c, c.from, outcome.Dropped, own...)
}
