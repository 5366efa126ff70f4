package consume

import (
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/state"
	"queend/segment"
)

// Receive makes a pop deliver messages that are then settled one by one, with receipts (see Settle). The cursor
// counts these deliveries for each message. The queue must exist, the pop waits for all of its timeout, and
// its LeaseSeconds are taken as they are, even 0.
type Receive struct {
	// A message that was received MaxReceives times is moved to the queue RedriveTo instead of being delivered
	// again. 0 means no limit.
	MaxReceives int64
	RedriveTo   string
	// Redriven returns the headers with which such a message is stored there. It runs under the state lock.
	Redriven func(headers []byte, receives int64) []byte
	// Attempt, unless it is "", names the receive, so that Pop can repeat a result that was lost (SQ36).
	Attempt string
}

// maxReceived bounds the batch of a receive, and thereby the histories that a cursor keeps.
const maxReceived = 10

// Receives returns how often a receive has delivered the message, and the steady time at which one first did.
func (d Delivered) Receives() (count, first int64) {
	if d.firstAt != 0 {
		return int64(d.Attempt), d.firstAt
	}
	r := d.marks.ReceivedAt(d.Offset)
	return r.Count, r.First
}

// checkReceive refuses a receive from a queue, which may be nil. The caller holds the lock.
func (svc *Service) checkReceive(q *state.Queue, name string) error {
	if q == nil || q.IsInternal() {
		return engine.NoSuchQueue(name)
	}
	return nil
}

// countReceived returns the marks after a receive has claimed messages.
func countReceived(marks *state.Marks, msgs []segment.Message, now int64) *state.Marks {
	later := marks.ReceivedFrom(msgs[len(msgs)-1].Offset + 1)
	all := make([]state.Received, 0, len(msgs)+len(later))
	for i := range msgs {
		r := marks.ReceivedAt(msgs[i].Offset)
		if r.Count == 0 {
			r.First = now
		}
		all = append(all, state.Received{Offset: r.Offset, Count: r.Count + 1, First: r.First})
	}
	return marks.WithReceived(append(all, later...))
}

// endTimeouts returns the marks under the lease of an ordinary pop, which no receipt may change.
func endTimeouts(marks *state.Marks) *state.Marks {
	all := slices.Clone(marks.Received)
	for i := range all {
		all[i].Early = state.Never
	}
	return marks.WithReceived(all)
}

// isSpent reports whether a message of a candidate must be redriven. No message was received more often than one
// before it, so the spent ones come first. During push maintenance no queue takes them, and they are delivered.
func (cl *popClaim) isSpent(c *candidate, m *segment.Message) bool {
	r := cl.req.Receive
	redrives := r != nil && r.MaxReceives > 0 && !cl.svc.state.Maintenance
	return redrives && receivesOf(c.pos.Cursor, m.Offset) >= r.MaxReceives
}

// receivesOf returns how often a message was received. For a job, that includes ordinary pops. The cursor may be nil.
func receivesOf(cur *state.Cursor, off queend.Offset) int64 {
	if job := cur.Jobs().At(off); job != nil {
		return int64(job.Deliveries)
	}
	return cur.Marks().ReceivedAt(off).Count
}

// redrive ends a candidate whose first message is spent. Each spent message gets a record of its own, which
// stores it elsewhere and moves the cursor (SQ42).
func (cl *popClaim) redrive(c *candidate) {
	svc, msgs := cl.svc, c.msgs
	if end := slices.IndexFunc(msgs, func(m segment.Message) bool { return !cl.isSpent(c, &m) }); end >= 0 {
		msgs = msgs[:end]
	}
	for i := range msgs {
		m, rec, cur := &msgs[i], svc.engine.Begin(), c.partition.Cursors.Find(c.group.ID)
		receives := receivesOf(cur, m.Offset)
		end := outcome.Entry{
			Kind: outcome.Dropped, Job: outcome.JobAt(c.partition, m.Offset, m.TxnID), Attempts: receives,
			Error: fmt.Sprintf("moved to the dead-letter queue %q", cl.req.Receive.RedriveTo),
		}
		if err := cl.pushRedriven(rec, c.partition, m, receives); err != nil {
			text := "the dead-letter queue did not take the message: " + err.Error()
			_, end = svc.deadLetters.File(rec, c.group.Name, c.partition, &deadletter.Entry{
				Message: *m, Failure: deadletter.Failure{At: m.Offset, Text: text, Attempts: receives},
			})
		}
		outcome.PassOne(outcome.For(svc.engine, rec, c.group), c.partition, cur, m.Offset, outcome.Dropped, end)
		cl.pop.lsn = svc.engine.Commit(rec)
		cl.pop.picker.examine(m)
	}
	traffic.CountOutcome(c.partition.Queue, traffic.Failed, len(msgs))
	cl.cursorMoved, cl.filed = true, true
	cl.pop.picker.drop(c, 0)
}

// pushRedriven adds the push of a spent message to a record, or says why it cannot (SQ43).
func (cl *popClaim) pushRedriven(rec *state.Record, from *state.Partition, m *segment.Message, receives int64) error {
	headers := m.Headers
	if edit := cl.req.Receive.Redriven; edit != nil {
		headers = edit(headers, receives)
	}
	return cl.svc.producer.PlanCopy(rec, from, m, cl.req.Receive.RedriveTo, headers)
}
