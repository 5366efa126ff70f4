package consume

import (
	"cmp"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// CycleAck is the ack of a cycle. It differs from an AckItem: the caller decides whether the lease
// ends, wherever the message is in its batch, and the retry budget is never charged.
type CycleAck struct {
	TxnID      []byte
	Lease      string // as sent; "": not checked
	KeepLease  bool   // the lease continues after the ack (ST39); ignored with DeadLetter
	DeadLetter bool   // make the message a dead letter (ST40)
	Error      string // the error text of that dead letter
	Count      int64  // messages consumed, for the metrics only
	Refused    string // if set, the cycle is refused with this error
}

// The errors of a cycle's ack.
const (
	errCycleMessage = "Message not found"
	errCycleLease   = "Invalid or expired lease"
)

// cycleFailed is the error of a cycle's dead letter if the request gave none.
const cycleFailed = "Streaming cycle reported failure"

// maxCycleCount keeps a client's count from overflowing the totals.
const maxCycleCount = 1_000_000

// counted returns how many messages the ack stands for in the metrics.
func (ack *CycleAck) counted() int64 {
	if ack.DeadLetter {
		return 1
	}
	return min(max(ack.Count, 0), maxCycleCount)
}

// planAck plans the new cursor, or reports that the cycle was applied before (ST45). The results
// are valid only if acks.ready is still true.
func (x *cyclePlan) planAck() (repeated bool, err error) {
	a, ack := x.acks, x.Ack
	switch {
	case ack.Refused != "":
		return false, rollback(ack.Refused)
	case x.source == nil:
		return false, rollback(errCycleMessage)
	}
	target, err := x.ackTarget()
	if err != nil {
		return false, err
	}
	at, found := x.findMessage(target)
	switch {
	case !a.ready:
		return false, nil
	case !found:
		return false, rollback(errCycleMessage)
	}
	if err := x.fence(target.cursor); err != nil {
		return false, err
	}
	if ack.DeadLetter {
		return false, x.fileMessage(target, at)
	}
	if ack.KeepLease && target.cursor.IsDone(at) {
		return true, nil
	}
	target.cursor = x.cursorAfter(target.cursor, at, ack.KeepLease)
	target.done = ack.counted()
	target.traffic = traffic.Traffic{AckRequests: 1, AckSuccess: target.done}
	return false, nil
}

// ackTarget finds the group's cursor. A group that has none gets one, and is registered if
// necessary as by a pop without parameters (ST37).
func (x *cyclePlan) ackTarget() (*ackTarget, error) {
	a, q, name := x.acks, x.source.Queue, state.OrQueueMode(x.Group)
	if target, found := a.target(x.source, name); found {
		return target, nil
	}
	if err := engine.CheckNames(q.Name, "", name); err != nil {
		return nil, rollback(err.Error())
	}
	g := q.Groups[name]
	if g == nil {
		sub, err := a.svc.subscribe(&PopRequest{Group: name}, a.rec.Timestamp)
		if err != nil {
			return nil, err
		}
		if err := a.svc.engine.Memory.CheckNewGroup(q); err != nil {
			return nil, err
		}
		registration := a.svc.engine.NewGroup(a.rec, q.ID, name, sub, false)
		if err := a.svc.engine.Memory.AddGroupSet(a.rec, registration); err != nil {
			return nil, err
		}
		g = &state.Group{ID: registration.ID, Queue: q, Name: name} // stands in until the record is applied
	} else if !g.Popped {
		if err := a.svc.engine.Memory.AddGroupSet(a.rec, g.Activation()); err != nil {
			return nil, err
		}
	}
	target := &ackTarget{
		GroupPartition: delivery.GroupPartition{Partition: x.source, Group: g},
		before:         &state.Cursor{Group: g.ID, Committed: queend.NoOffset},
	}
	target.cursor = new(*target.before) // it is stored even if it does not move
	a.order = append(a.order, target)
	return target, nil
}

// findMessage searches the whole partition (ST35). It begins with the leased batch, whose ids are
// usually cached, so that a reused id means the message that was delivered.
func (x *cyclePlan) findMessage(target *ackTarget) (at queend.Offset, found bool) {
	a, cur, txn := x.acks, target.cursor, x.Ack.TxnID
	if cur.Leased(a.rec.Timestamp) {
		first := max(cur.Committed+1, cur.Inflight.AttemptStart)
		if cur.Inflight.Conflated {
			first = cur.Inflight.BatchEnd
		}
		at, found = a.findPending(target, txn, 0, first, cur.Inflight.BatchEnd)
	}
	if !found {
		at, found = a.findPending(target, txn, 0, cur.Committed+1, x.source.End-1)
	}
	local := x.source.LocalIDs() // any completed message with the id will do, so the bucket comes last
	if !found {
		at, found = a.findOffset(target, txn, 0, local, cur.Committed)
	}
	if !found {
		at, found = a.findOffset(target, txn, 0, 0, min(local-1, cur.Committed))
	}
	return at, found
}

// fence keeps a worker that has lost its lease from writing state or output (ST36).
func (x *cyclePlan) fence(cur *state.Cursor) error {
	if x.Ack.Lease == "" {
		if x.source.Queue.Options.RequireLease {
			return rollback(errLeaseRequired)
		}
		return nil
	}
	if id, err := queend.ParseID(x.Ack.Lease); err != nil || !cur.Leased(x.acks.rec.Timestamp) || cur.Inflight.Lease != id {
		return rollback(errCycleLease)
	}
	return nil
}

// fileMessage makes a message a dead letter, whatever the queue's options (ST40), unless it is cancelled.
func (x *cyclePlan) fileMessage(target *ackTarget, at queend.Offset) error {
	if target.cursor.IsDone(at) {
		return rollback(errPassed) // a repeat must not file it twice
	}
	m, found, ready := x.acks.messages.Get(x.source, at)
	x.acks.ready = ready
	if ready && !found {
		return rollback(errCycleMessage)
	}
	next := target.cursor.Clone()
	failure := deadletter.Failure{At: at, Text: cmp.Or(x.Ack.Error, cycleFailed), Attempts: max(next.Inflight.Attempts, 1)}
	failure.Started = next.Inflight.Claimed
	if x.Ack.Error == "" {
		failure.LastError = next.LastError(at)
	}
	next.Inflight.Retry = 0
	target.cursor = x.cursorAfter(next, at, false)
	annotation, cancelled := x.acks.svc.state.CancelOf(x.source, target.Group, at)
	job := target.standing(at)
	if !cancelled {
		target.deadLetters = []deadletter.Entry{{Failure: failure, Message: m}}
	} else if job.Leased(x.acks.rec.Timestamp) { // or it would count as completed
		target.outcomes = append(target.outcomes, outcome.CancelledBy(&annotation, x.source, &job))
	}
	target.done, target.traffic = 1, traffic.Traffic{AckRequests: 1, AckFailed: 1}
	return nil
}

// cursorAfter returns the cursor after a cycle has acked an offset (ST37 to ST39). The rest of the
// batch then counts as never delivered, so a processor that postpones those messages does not bring
// them closer to a delivery limit.
func (x *cyclePlan) cursorAfter(before *state.Cursor, at queend.Offset, keepLease bool) *state.Cursor {
	cur := before.Clone()
	inflight := cur.Inflight
	if at > cur.Committed {
		cur.Committed, inflight.NotBefore = at, 0
	}
	if cur.Committed >= inflight.SpanEnd() || x.source.Queue.Options.RetryPerMessage && inflight.RetryFor <= cur.Committed {
		inflight.Retry = 0
	}
	if keepLease && cur.HasLease() {
		inflight.AttemptEnd, inflight.BatchEnd = cur.Committed, max(inflight.BatchEnd, cur.Committed)
	} else {
		inflight.Release()
		inflight.ResetAttempts()
	}
	cur.Normalize()
	return cur
}
