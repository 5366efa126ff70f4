package consume

import (
	"queend"
	"queend/internal/queue/delivery"
	"queend/segment"
)

// popVerdict is what a claim does with a candidate: it passes some messages, and then takes one action.
type popVerdict struct {
	passTo     queend.Offset     // the removed, unmatched and unwanted messages end here; 0 if there are none
	unwanted   []segment.Message // those of them that have expired (FL44) or are cancelled (J6)
	passesJobs bool              // the same for the candidate's jobsToPass
	action     action

	cutShort bool // the selection of jobs has ended early, so deliverable ones may lie behind it
	unread   bool // it has ended for a read that the pop no longer makes
}

type action uint8

const (
	actionDrop       action = iota // the partition has nothing more for the group now
	actionLoad                     // a read or a lookup must come first
	actionRequeue                  // the partition goes back to its ready queue, for a later claim
	actionDeadLetter               // the first message has reached the delivery limit (A3)
	actionRedrive                  // the first message was received too often (SQ42)
	actionConvert                  // the queue has been switched to parallel delivery, but not this cursor (P11)
	actionDeliver
)

// prepare returns the verdict that follows from a candidate's own state, and leaves its messages in msgs. It moves no
// cursor, so a pop calls it again after each read. maxBytes bounds the payloads, but one message is always allowed.
//
// This is where a pop chooses the kind of delivery. It does so each time, because the queue may be switched while the
// pop reads (P11).
func (cl *popClaim) prepare(c *candidate, maxBytes int64) popVerdict {
	if c.partition.Cursors.Find(c.group.ID).Parallel(c.partition) {
		return cl.pop.parallel.prepare(c, maxBytes)
	}
	return cl.pop.ordered.prepare(c, maxBytes)
}

// room is what a response can still take.
type room struct {
	popLimits
	payloadBytes, otherBytes int64
	precedence               delivery.Precedence
}

// notePrecedence notes what a verdict leaves of a candidate's reservation. One that lacks room or cannot be read holds
// no other back (OS26).
func (r *room) notePrecedence(c *candidate, v *popVerdict, now int64) {
	switch {
	case c.noRoom || c.postponed || c.damage != nil:
	case v.action == actionDeliver:
		r.precedence.Note(&c.taking, len(c.msgs), now)
	default:
		r.precedence.Note(&c.taking, 0, now)
	}
}

// stillDelivers reports whether the verdict for which a candidate was picked stands. The state and the time are the
// same, but earlier candidates may have taken room, or begun a trial that this one must stay apart from (A3).
func (cl *popClaim) stillDelivers(c *candidate, left *room) bool {
	picked := c.deliversAt
	c.deliversAt = 0 // the claim changes the state
	if c.jobs != nil && picked > cl.pop.parallel.room(c.group) {
		return false
	}
	return picked == c.max && payloadBytes(c.msgs) <= left.payloadBytes && !delivery.HasSuspects(c.group)
}

// decide returns the final verdict, in which the limits of the pop may overrule that of prepare.
func (cl *popClaim) decide(c *candidate, left *room) popVerdict {
	full := left.batch <= 0 || left.partitions <= 0 || left.payloadBytes <= 0 || left.otherBytes <= 0
	c.noRoom = full || !cl.pop.picker.limit(c, left.batch)
	crowdedOut := c.noRoom && c.reserved > 0
	if c.postponed || crowdedOut {
		c.deliversAt = 0
		return popVerdict{action: actionRequeue}
	}
	if c.noRoom { // passing takes no token, no place and no room in the batch (FL23)
		c.max = 1
	} else if cl.pop.jobsArePartitions() && c.partition.HoldsJobs() {
		c.max = min(c.max, left.partitions)
	}
	v := popVerdict{action: actionDeliver}
	if !cl.stillDelivers(c, left) {
		v = cl.prepare(c, left.payloadBytes)
	}
	if leavesJobs := v.unread && !c.noRoom; leavesJobs && c.partition.Queue.Options.Priorities {
		left.batch = 0 // the candidates after it may be less urgent (P4)
	}
	switch passesMany := len(v.unwanted) > 0 || v.passesJobs; {
	case passesMany && cl.pop.picker.isExhausted(): // this hold of the lock has done enough
		return popVerdict{action: actionRequeue}
	case v.action != actionDeliver:
	case c.noRoom:
		v.action = actionRequeue
	case cl.isSpent(c, &c.msgs[0]): // a redrive delivers nothing, so it needs neither a turn nor memory
		v.action = actionRedrive
	case c.taking.Overrated(c.pos.Cursor.Marks().Next(max(c.pos.Next, v.passTo))), left.precedence.Outranks(&c.taking):
		v.action = actionRequeue
		cl.cursorMoved = true
	case !cl.pop.memory.afford(c): // this comes last, because it takes the memory
		v.action = actionRequeue
	}
	return v
}
