package consume

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/inspect/traffic"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// popClaim is the part of a pop that gives each candidate a verdict, and commits all verdicts in one record. It holds
// what both kinds of delivery share: the room in the response, the length of the lease, and the counts. The rest is in
// orderedClaim and parallelClaim.
type popClaim struct {
	pop *popPlan
	svc *Service
	req *PopRequest

	leaseEnd    int64 // the earliest end of the lease on a claimed partition, or 0
	cursorMoved bool  // a cursor moved, or a priority fell, without a delivery: try again
	filed       bool  // messages have become dead letters or were redriven since the last read
}

// claimed is one partition of a pop's result, with the cursor that GiveBack restores.
type claimed struct {
	partition *state.Partition
	group     *state.Group
	before    *state.Cursor
	jobs      []claimedJob // in place of before, if it delivers jobs
	messages  int          // how many of PopResult.Messages are from this partition
}

// run claims the ready candidates in one record, and reports whether it got messages.
func (cl *popClaim) run() bool {
	svc, picker := cl.svc, &cl.pop.picker
	if len(picker.picked) == 0 {
		return false
	}
	rec := svc.engine.Begin()
	cl.growFor(rec)
	lease := svc.engine.MintID(rec.Timestamp)
	left := room{
		popLimits: cl.pop.limits, payloadBytes: svc.engine.Config.PopMaxBytes, otherBytes: store.MaxPageOtherBytes,
	}
	rest := picker.picked[:0]
	taken := make([]*candidate, 0, MaxPopPartitions)
	var spent []*candidate
	for _, c := range picker.picked {
		v := cl.decide(c, &left)
		left.notePrecedence(c, &v, rec.Timestamp)
		if c.jobs != nil {
			cl.pop.parallel.carryOut(rec, c, &v, lease, &left)
		} else {
			cl.pop.ordered.carryOut(rec, c, &v, lease, &left)
		}
		switch v.action {
		case actionDeliver:
			taken = append(taken, c)
		case actionRedrive:
			spent = append(spent, c)
		case actionLoad, actionRequeue:
			rest = append(rest, c)
		case actionDeadLetter, actionConvert, actionDrop:
			picker.drop(c, 0)
		}
	}
	picker.keepOnly(rest)
	delivers := len(cl.pop.result.Messages) > 0
	if delivers { // first, because a partition that the commit makes ready again takes its turn from the virtual time
		picker.returnCandidates()
	}
	cl.conclude(rec, lease)
	for _, c := range taken {
		picker.drop(c, len(c.msgs))
		svc.candidates.put(c)
	}
	for _, c := range spent {
		cl.redrive(c)
	}
	if len(spent) > 0 {
		svc.producer.Capacity.MakeRoom()
	}
	return delivers
}

// takeMoved reports whether claims have changed what is ready since the last call, so that collecting again may help.
func (cl *popClaim) takeMoved() (moved bool) {
	moved, cl.cursorMoved = cl.cursorMoved, false
	return moved
}

// growFor allocates the record and the result once for all candidates.
func (cl *popClaim) growFor(rec *state.Record) {
	picked, res := cl.pop.picker.picked, &cl.pop.result
	messages, ordered := 0, 0
	for _, c := range picked {
		messages += len(c.msgs)
		if c.jobs == nil {
			ordered++
		}
	}
	cl.pop.ordered.origins = make([]DeliveredFrom, 0, ordered)
	rec.Encoder.Grow(len(picked) * state.CursorBytes)
	res.Messages = slices.Grow(res.Messages, messages)
	res.giveBack = slices.Grow(res.giveBack, len(picked))
}

// admit cuts a candidate's messages to those that fit the response, takes their room there, and counts them.
func (cl *popClaim) admit(rec *state.Record, c *candidate, left *room) {
	res := &cl.pop.result
	c.msgs = store.ChargeOther(c.msgs, &left.otherBytes)
	left.payloadBytes -= payloadBytes(c.msgs)
	left.batch -= len(c.msgs)
	cl.svc.delivery.Reserve(&c.taking, len(c.msgs), false)
	rec.Totals.PopMessages += uint64(len(c.msgs))
	var traffic traffic.Traffic
	countDelivered(&traffic, rec.Timestamp, c.msgs, cl.req.AutoAck)
	if !slices.ContainsFunc(res.giveBack, func(x claimed) bool { return x.partition.Queue == c.partition.Queue }) {
		traffic.PopRequests = 1
	}
	cl.svc.traffic.Record(c.partition.Queue, rec.Timestamp, &traffic)
	res.Messages = slices.Grow(res.Messages, len(c.msgs))
}

// noteClaimed completes the claim of a candidate whose messages have just been added to the result.
func (cl *popClaim) noteClaimed(rec *state.Record, c *candidate, undo claimed) {
	res := &cl.pop.result
	res.giveBack = append(res.giveBack, undo)
	res.Claimed++
	cl.countStarts(c.partition.Queue, rec.Timestamp, res.Messages[len(res.Messages)-len(c.msgs):])
	delete(delivery.Of(c.group).Hints, c.partition.ID)
	cl.pop.wait.noteServed(c)
}

func (cl *popClaim) noteLeaseEnd(until, now int64) {
	if until > now {
		cl.leaseEnd = min(cmp.Or(cl.leaseEnd, state.Never), until)
	}
}

// countsLosses reports whether the pop's deliveries can be lost (A3). For a receive an expiry is the usual way to fail,
// and pinned pops usually come from separate workers, so these count only under a limit.
func (cl *popClaim) countsLosses(q *state.Queue) bool {
	ordinary := cl.req.Receive == nil && !cl.req.Pinned
	return ordinary || q.Options.MaxDeliveries > 0
}

// leaseLength is how long the lease of a claim lasts (R5), in microseconds.
func (cl *popClaim) leaseLength(q *state.Queue) int64 {
	seconds := max(cl.req.LeaseSeconds, 0)
	switch {
	case cl.req.Receive != nil:
	case cl.req.Discovery:
		seconds = cmp.Or(seconds, state.ImplicitLeaseSeconds)
	default:
		seconds = cmp.Or(seconds, q.Options.LeaseTime, state.ImplicitLeaseSeconds)
	}
	return min(seconds, maxLeaseSeconds) * state.Second
}

// maxLeaseSeconds is a hundred years, which keeps timestamps from overflowing.
const maxLeaseSeconds = 100 * 365 * 24 * 3600

// conclude commits the record and completes the result.
func (cl *popClaim) conclude(rec *state.Record, lease queend.ID) {
	res := &cl.pop.result
	if len(res.Messages) > 0 {
		rec.Totals.PopRequests++
		cl.noteReceive(rec, lease)
		if !cl.req.AutoAck {
			res.LeaseID = lease
		}
		if cl.pop.label != nil {
			g := res.giveBack[0].group
			res.Conflation = g.Conflation
			res.Conflict = cl.req.Conflation && !g.Conflation
		}
	}
	cl.pop.lsn = cl.svc.engine.Commit(rec)
	if !res.LeaseID.IsZero() {
		cl.svc.delivery.NoteHolder(lease, res.giveBack[0].group, cl.pop.wait.worker)
	}
}

// decrypt decrypts the result's payloads, outside the lock (R101).
func (p *popPlan) decrypt() {
	for i := range p.result.Messages {
		p.svc.engine.Keys.DecryptMessage(p.result.Messages[i].Message)
	}
}

// deliveryLimit is the error of a dead letter that was never acked (A3).
const deliveryLimit = "delivery limit reached"

func countDelivered(t *traffic.Traffic, now int64, msgs []segment.Message, autoAck bool) {
	t.PopMessages += int64(len(msgs))
	if autoAck {
		t.AutoAcked += int64(len(msgs))
	}
	for i := range msgs {
		lag := max(now-msgs[i].Time, 0)
		t.LagCount++
		t.LagTotal += lag
		t.LagMax = max(t.LagMax, lag)
	}
}
