package consume

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
	"queend/segment"
)

// maxSkips bounds the emptied partitions whose cursors one attempt advances, so that a pop after a
// large retention cycle does not hold the lock for long.
const maxSkips = 256

// MaxExamined bounds the ready queue entries that a pop examines in one hold of the lock. After a
// seek to the end, a million of them may be stale. Expired messages count too.
const MaxExamined = 4096

// claimed is one partition of a pop's result, with the cursor that GiveBack restores.
type claimed struct {
	partition *state.Partition
	group     *state.Group
	before    *state.Cursor
	jobs      []claimedJob // in place of before, if it delivers jobs
	messages  int          // how many of PopResult.Messages are from this partition
}

// collect takes candidates from the ready queues, oldest first, until they could yield a number of messages.
func (p *popPlan) collect(left int) {
	switch {
	case p.stopsExamining():
	case p.req.Pinned:
		for _, part := range p.pinned {
			if left > 0 && p.examined < MaxExamined && !slices.Contains(p.heldBack, part) {
				p.pick(part, p.group, &left)
			}
		}
	case p.label != nil && p.req.ByPriority:
		for _, g := range delivery.ByPriority(p.label) {
			if left <= 0 || len(p.picked) >= p.limits.partitions {
				return
			}
			p.queueTurn = delivery.OfLabel(p.label).TurnOf(g)
			p.svc.delivery.TakeTurn(g)
			p.collectFrom(g, &left)
		}
	case p.label != nil:
		label := delivery.OfLabel(p.label)
		for range label.Groups {
			if left <= 0 || len(p.picked) >= p.limits.partitions {
				return
			}
			next := (label.Next + 1) % len(label.Groups)
			p.queueTurn, label.Next = label.TurnOf(label.Groups[next]), next
			p.collectFrom(label.Groups[next], &left)
		}
	default:
		p.collectFrom(p.group, &left)
	}
}

func (p *popPlan) collectFrom(g *state.Group, left *int) {
	if p.svc.delivery.Paused(g) {
		return
	}
	for *left > 0 && p.wantsMore() && p.examined < MaxExamined {
		part := p.svc.delivery.NextReady(g, !p.req.AutoAck)
		if part == nil {
			return
		}
		p.examined++
		p.pick(part, g, left)
	}
}

// wantsMore reports whether another partition may be picked. Candidates that only skip trimmed
// offsets do not count against the partition limit.
func (p *popPlan) wantsMore() bool {
	if len(p.picked) < p.limits.partitions && !p.jobsArePartitions() {
		return true
	}
	giving, most := 0, p.limits.partitions+maxSkips
	for _, c := range p.picked {
		if c.pos.Next < c.partition.End {
			giving += p.partitionsOf(c, c.reserved)
		}
		if c.jobs != nil {
			most = maxJobPartitions
		}
	}
	return giving < p.limits.partitions && len(p.picked) < most
}

// pick keeps a partition as a candidate unless it has nothing to claim.
func (p *popPlan) pick(part *state.Partition, g *state.Group, left *int) {
	c := p.spare
	if c == nil {
		c = p.svc.candidates.take()
	}
	*c = candidate{partition: part, group: g, taking: delivery.Taking{Partition: part, Group: g, Leases: !p.req.AutoAck}}
	c.queueTurn, p.spare = p.queueTurn, c
	if p.refills > 0 || part.Cursors.Find(g.ID).Parallel(part) { // only then can it be ready again
		if earlier := p.findPicked(part, g); earlier != nil {
			p.pickAgain(earlier, &c.taking, left)
			return
		}
	}
	if !p.limit(c, *left) {
		p.svc.delivery.Hold(&c.taking)
		return
	}
	p.limitToPortion(c)
	n := 0
	switch v := p.prepare(c, p.svc.engine.Config.PopMaxBytes); {
	case c.jobs != nil && c.jobs.cutShort: // less urgent jobs must not take the place of those behind
		n = int(min(int64(c.max), c.pos.MostDeliverable(g, part)))
	case v.action == actionDeliver:
		n = len(c.msgs)
	case v.action == actionLoad:
		n = min(c.max, int(c.pos.Lag(c.group, c.partition)))
	case v.action == actionDrop && v.passTo == 0 && !v.passesJobs:
		p.svc.delivery.Reserve(&c.taking, 0, false)
		return
	}
	c.reserved = n
	p.svc.delivery.Reserve(&c.taking, n, !p.req.Pinned)
	*left -= n
	p.picked, p.spare = append(p.picked, c), nil
	p.awaitNextTurn(c)
}

// maxRounds bounds the extra reads of a pop that could already claim something.
const maxRounds = 3

// requestMoreReads examines the candidates again after a read, so that one that needs a further
// read is not starved by those that are ready.
func (p *popPlan) requestMoreReads() {
	if p.rounds >= maxRounds {
		return
	}
	p.rounds++
	left := p.limits.batch
	for _, c := range p.picked {
		if left > 0 && p.limit(c, left) && p.prepare(c, p.svc.engine.Config.PopMaxBytes).action == actionDeliver {
			left -= len(c.msgs)
		}
	}
}

// returnCandidates puts the candidates that are still ready back into their ready queues. If the response has no
// room for them, they go to the front, and their keys and queues keep their turns (FL16, FL41). So they do if another
// goroutine repeats the pop. A failed read, or a slow one from the bucket, must make way for other partitions (OS26).
func (p *popPlan) returnCandidates() {
	isRepeated := p.handedOver && !p.req.Pinned // a pinned pop has taken no turn
	keepsPlaces := len(p.result.Messages) > 0 || isRepeated
	first := p.picked[:0]
	for _, c := range p.picked {
		turn := c.taking.Turn()
		p.drop(c, 0)
		if p.exists(c) {
			p.svc.delivery.UpdateReadiness(c.partition, c.group)
			if keepsPlaces && !c.postponed {
				p.svc.delivery.RestoreTurn(turn)
				first = append(first, c)
			}
		}
	}
	for _, c := range slices.Backward(first) {
		c.taking.PutFirst()
		isLeftOut := c.noRoom || isRepeated
		if isLeftOut && !slices.ContainsFunc(p.result.giveBack, func(x claimed) bool { return x.group == c.group }) {
			c.queueTurn.Restore(c.group)
		}
	}
	p.picked = p.picked[:0]
}

// claim claims the ready candidates in one record, and reports whether it got messages.
func (p *popPlan) claim() bool {
	if len(p.picked) == 0 {
		return false
	}
	svc := p.svc
	rec := svc.engine.Begin()
	p.growFor(rec)
	lease := svc.engine.MintID(rec.Timestamp)
	left := room{popLimits: p.limits, payloadBytes: svc.engine.Config.PopMaxBytes, otherBytes: store.MaxPageOtherBytes}
	rest := p.picked[:0]
	taken := make([]*candidate, 0, MaxPopPartitions)
	var spent []*candidate
	for _, c := range p.picked {
		v := p.decide(c, &left)
		left.notePrecedence(c, &v, rec.Timestamp)
		p.pass(rec, c, &v)
		switch v.action {
		case actionDeliver:
			p.deliver(rec, c, lease, &left)
			taken = append(taken, c)
		case actionRedrive:
			spent = append(spent, c)
		case actionLoad, actionRequeue:
			rest = append(rest, c)
		case actionDeadLetter:
			p.deadLetterHead(rec, c)
			p.drop(c, 0)
		case actionConvert:
			state.ConvertToJobs(rec, c.partition, c.group, c.pos.Cursor)
			p.cursorMoved = true
			p.drop(c, 0)
		case actionDrop:
			p.drop(c, 0)
		}
	}
	p.picked = rest
	delivers := len(p.result.Messages) > 0
	if delivers { // first, because a partition that the commit makes ready again takes its turn from the virtual time
		p.returnCandidates()
	}
	p.conclude(rec, lease)
	for _, c := range taken {
		p.drop(c, len(c.msgs))
		svc.candidates.put(c)
	}
	for _, c := range spent {
		p.redrive(c)
	}
	if len(spent) > 0 {
		svc.producer.Capacity.MakeRoom()
	}
	return delivers
}

// growFor allocates the record and the result once for all candidates.
func (p *popPlan) growFor(rec *state.Record) {
	messages := 0
	for _, c := range p.picked {
		messages += len(c.msgs)
	}
	rec.Encoder.Grow(len(p.picked) * state.CursorBytes)
	p.result.Messages = slices.Grow(p.result.Messages, messages)
	p.result.giveBack = slices.Grow(p.result.giveBack, len(p.picked))
}

// pass plans moving the cursor past the messages that a verdict leaves out. The claim then begins there.
func (p *popPlan) pass(rec *state.Record, c *candidate, v *popVerdict) {
	if c.jobs != nil {
		p.passJobs(rec, c, v)
	}
	if v.passTo == 0 {
		return
	}
	p.expire(rec, c, v.unwanted)
	if c.read.filtering != nil && c.from < v.passTo {
		c.countUnmatched(v.passTo, len(v.unwanted))
		if c.read.nextMatch(c.from) > c.from {
			p.passingSince = cmp.Or(p.passingSince, p.svc.engine.Now())
		}
	}
	p.movePast(rec, c, v.passTo-1)
}

func (p *popPlan) movePast(rec *state.Record, c *candidate, last queend.Offset) {
	cur := new(c.copyCursor()).Passed(last)
	rec.Add(&state.CursorSet{Partition: c.partition.ID, Cursor: *cur})
	c.from = cur.Committed + 1
	c.pos = delivery.Position{Cursor: cur, Committed: cur.Committed, Next: c.from}
	p.cursorMoved = true
	traffic.NoteChange(c.partition.Queue)
}

// deliver plans the claim of a candidate's messages, and adds them to the result.
func (p *popPlan) deliver(rec *state.Record, c *candidate, lease queend.ID, left *room) {
	if c.jobs == nil && !p.req.AutoAck && p.svc.Sources.mayBeRunner(c.group) {
		c.msgs = c.inRunnerOrder(&p.svc.state.Clock)
	}
	c.msgs = store.ChargeOther(c.msgs, &left.otherBytes)
	left.payloadBytes -= payloadBytes(c.msgs)
	left.batch -= len(c.msgs)
	left.partitions -= p.partitionsOf(c, len(c.msgs))
	p.svc.delivery.Reserve(&c.taking, len(c.msgs), false)
	rec.Totals.PopMessages += uint64(len(c.msgs))
	var traffic traffic.Traffic
	countDelivered(&traffic, rec.Timestamp, c.msgs, p.req.AutoAck)
	if !slices.ContainsFunc(p.result.giveBack, func(x claimed) bool { return x.partition.Queue == c.partition.Queue }) {
		traffic.PopRequests = 1
	}
	p.svc.traffic.Record(c.partition.Queue, rec.Timestamp, &traffic)
	p.result.Messages = slices.Grow(p.result.Messages, len(c.msgs))
	if c.jobs != nil {
		p.result.giveBack = append(p.result.giveBack, p.leaseJobs(rec, c, lease))
	} else {
		p.result.giveBack = append(p.result.giveBack, p.leasePartition(rec, c, lease))
	}
	p.countStarts(c.partition.Queue, rec.Timestamp, p.result.Messages[len(p.result.Messages)-len(c.msgs):])
	delete(delivery.Of(c.group).Hints, c.partition.ID)
	p.result.Claimed++
	if p.waiter != nil && p.waiter.WokenFor == c.partition && p.waiter.WokenGroup == c.group {
		p.waiter.WokenFor, p.waiter.WokenGroup = nil, nil
	}
}

// leasePartition plans the claim of an ordered candidate, and adds its messages to the result.
func (p *popPlan) leasePartition(rec *state.Record, c *candidate, lease queend.ID) claimed {
	cur := p.claimedCursor(rec.Timestamp, c, lease)
	delivery.PlanTrial(c.group, c.pos.Cursor, &cur)
	rec.AddCursor(c.partition.ID, &cur)
	from := new(deliveredFrom(c.partition))
	from.Attempt, from.marks = 1, cur.Marks()
	if !p.req.AutoAck {
		from.Attempt = int(cur.Inflight.Attempts)
	}
	for i := range c.msgs {
		p.result.Messages = append(p.result.Messages, Delivered{&c.msgs[i], from})
	}
	delete(delivery.Of(c.group).Damaged, c.partition.ID)
	if c.partition.Name == state.DefaultPartition && c.msgs[len(c.msgs)-1].Offset+1 < c.partition.End {
		p.result.Serial = !c.partition.Queue.Options.Parallel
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
func (p *popPlan) claimedCursor(now int64, c *candidate, lease queend.ID) state.Cursor {
	cur := c.copyCursor()
	cur.LastDelivery = now
	last := c.msgs[len(c.msgs)-1].Offset
	if c.read.filtering != nil {
		cur = *cur.Clone()
		cur.Inflight.Marks = c.markUnmatched()
	}
	if p.req.AutoAck {
		if cur.Inflight != nil {
			return *cur.Passed(last)
		}
		cur.Committed = last
		return cur
	}
	if cur.Inflight == nil {
		cur = *cur.CloneInto(&p.svc.claimedCursor)
	}
	inflight := cur.Inflight
	p.countAttempt(inflight, c, last)
	inflight.Lease, inflight.LeaseUntil, inflight.Claimed = lease, now+p.leaseLength(c.partition.Queue), now
	p.noteLeaseEnd(inflight.LeaseUntil, now)
	inflight.LeaseUntil = p.limitRun(c.partition.Queue, now, inflight.LeaseUntil)
	inflight.BatchEnd, inflight.Worker = last, p.req.Caller.Worker
	inflight.Conflated = c.group.Conflation
	inflight.NotBefore = 0
	if p.req.Receive != nil {
		inflight.Marks = countReceived(inflight.Marks, c.msgs, now)
	} else if inflight.Marks != nil {
		inflight.Marks = endTimeouts(inflight.Marks)
	}
	cur.PassMarks()
	return cur
}

func (p *popPlan) noteLeaseEnd(until, now int64) {
	if until > now {
		p.leaseEnd = min(cmp.Or(p.leaseEnd, state.Never), until)
	}
}

// countsLosses reports whether the pop's deliveries can be lost (A3). For a receive an expiry is the usual way to fail,
// and pinned pops usually come from separate workers, so these count only under a limit.
func (p *popPlan) countsLosses(q *state.Queue) bool {
	ordinary := p.req.Receive == nil && !p.req.Pinned
	return ordinary || q.Options.MaxDeliveries > 0
}

// countAttempt raises the delivery attempt if the claim begins within the previous batch (R10).
// It also counts the delivery of the first message as lost, until an ack takes that back (A3).
func (p *popPlan) countAttempt(inflight *state.Inflight, c *candidate, last queend.Offset) {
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
	case !p.countsLosses(c.partition.Queue):
		inflight.HeadOffset, inflight.HeadAttempts = 0, 0
	case inflight.HeadOffset == c.from:
		inflight.HeadAttempts++
	default:
		inflight.HeadOffset, inflight.HeadAttempts = c.from, 1
	}
	// A conflated claim delivers only the newest message, but it begins at the cursor.
	if again || c.group.Conflation && c.pos.Redelivers() {
		inflight.Attempts++
	} else {
		inflight.Attempts = 1
	}
	inflight.AttemptStart, inflight.AttemptEnd = c.from, last
}

// leaseLength is how long the lease of a claim lasts (R5), in microseconds.
func (p *popPlan) leaseLength(q *state.Queue) int64 {
	seconds := max(p.req.LeaseSeconds, 0)
	switch {
	case p.req.Receive != nil:
	case p.req.Discovery:
		seconds = cmp.Or(seconds, state.ImplicitLeaseSeconds)
	default:
		seconds = cmp.Or(seconds, q.Options.LeaseTime, state.ImplicitLeaseSeconds)
	}
	return min(seconds, maxLeaseSeconds) * state.Second
}

// maxLeaseSeconds is a hundred years, which keeps timestamps from overflowing.
const maxLeaseSeconds = 100 * 365 * 24 * 3600

// conclude commits the record and completes the result.
func (p *popPlan) conclude(rec *state.Record, lease queend.ID) {
	if len(p.result.Messages) > 0 {
		rec.Totals.PopRequests++
		p.noteReceive(rec, lease)
		if !p.req.AutoAck {
			p.result.LeaseID = lease
		}
		if p.label != nil {
			g := p.result.giveBack[0].group
			p.result.Conflation = g.Conflation
			p.result.Conflict = p.req.Conflation && !g.Conflation
		}
	}
	p.lsn = p.svc.engine.Commit(rec)
	if !p.result.LeaseID.IsZero() {
		p.svc.delivery.NoteHolder(lease, p.result.giveBack[0].group, p.worker)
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

// deadLetterHead moves the cursor of a candidate past its head, which has reached the delivery limit (A3).
// The message is filed, or dropped if the queue keeps no dead letters.
func (p *popPlan) deadLetterHead(rec *state.Record, c *candidate) {
	cur := c.pos.Cursor
	switch {
	case p.passIfCancelled(rec, c, c.from):
	case !state.FilesDeadLetters(&c.partition.Queue.Options) || c.msgs[0].Gone: // it may not have been read
		traffic.CountOutcome(c.partition.Queue, traffic.Failed, 1)
		outcome.For(p.svc.engine, rec, c.group).AddRange(outcome.Dropped, c.partition.ID, c.from, c.from+1)
	default:
		traffic.CountOutcome(c.partition.Queue, traffic.Failed, 1)
		failure := deadletter.Failure{
			At: c.from, Text: deliveryLimit, LastError: cur.LastError(c.from),
			Retries: cur.Inflight.Retry, Attempts: cur.Inflight.HeadAttempts, Worker: cur.Inflight.Worker,
		}
		p.svc.deadLetters.File(rec, c.group.Name, c.partition, &deadletter.Entry{Message: c.msgs[0], Failure: failure})
	}
	p.movePast(rec, c, c.from)
}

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
