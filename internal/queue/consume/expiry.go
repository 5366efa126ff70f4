package consume

import (
	"slices"

	"queend/internal/inspect/traffic"
	"queend/internal/job/outcome"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/segment"
)

// A message with a lifetime expires for a group when a claim finds it too old (FL43 to FL46).

const (
	// maxExpired is how many messages a claim reads beyond its batch once the first has expired.
	maxExpired = 256
	// expiredBytes is the size of expired messages that counts as one entry towards MaxExamined.
	expiredBytes = 4 << 10
)

// splitUnwanted takes the expired and withdrawn messages from the front of msgs. The batch after them ends before the
// next such message.
func (oc *orderedClaim) splitUnwanted(c *candidate, now int64) (unwanted []segment.Message) {
	first := 0
	for first < len(c.msgs) && oc.isUnwanted(c, &c.msgs[first], now) {
		first++
	}
	unwanted, c.msgs = c.msgs[:first], c.msgs[first:min(first+c.max, len(c.msgs))]
	if end := slices.IndexFunc(c.msgs, func(m segment.Message) bool { return oc.isUnwanted(c, &m, now) }); end >= 0 {
		c.msgs = c.msgs[:end]
	}
	return unwanted
}

// expire returns the ends of the expired messages among unwanted ones. If the queue asks for it, they become dead
// letters, with the counts of their earlier deliveries.
func (oc *orderedClaim) expire(rec *state.Record, c *candidate, unwanted []segment.Message) []outcome.Entry {
	var expired []segment.Message
	for i := range unwanted {
		oc.pop.picker.examine(&unwanted[i])
		if !oc.isWithdrawn(c, unwanted[i].Offset) {
			expired = append(expired, unwanted[i])
		}
	}
	delivery.Of(c.group).Expired += uint64(len(expired))
	traffic.CountOutcome(c.partition.Queue, traffic.Expired, len(expired))
	if len(expired) == 0 {
		return nil
	}
	cur, ends := c.pos.Cursor.Within(expired[0].Offset), make([]outcome.Entry, len(expired))
	for i, m := range expired {
		if !c.partition.Queue.Options.FileExpired {
			ends[i] = outcome.Ended(outcome.Expired, c.partition, m.Offset, m.TxnID,
				new(c.pos.Standing(c.partition, m.Offset)))
			continue
		}
		failure := deadletter.Failure{At: m.Offset, Text: deadletter.Expired, LastError: cur.LastError(m.Offset)}
		if f := cur.InflightOrZero(); f.Attempts > 0 && m.Offset <= f.AttemptEnd {
			failure.Attempts, failure.Started = f.Attempts, f.Claimed
			if i == 0 {
				failure.Retries = f.Retry
			}
		}
		_, ends[i] = oc.svc.deadLetters.File(rec, c.group.Name, c.partition,
			&deadletter.Entry{Message: m, Failure: failure})
	}
	oc.claim.filed = true
	return ends
}

// awaitRoom slows a pop that files very many expired messages down to the speed of the log and the flush. It is
// never refused, because the messages behind them must be delivered even from a full disk.
func (cl *popClaim) awaitRoom() error {
	if !cl.filed {
		return nil
	}
	cl.filed = false
	if release, err := cl.svc.engine.Admission.Admit(cl.pop.ctx, 0); err == nil {
		release()
	}
	return cl.svc.engine.Await(cl.pop.ctx, cl.pop.lsn)
}

// endDelayAtExpiry shortens the retry delay of a cursor that an ack has planned, so that a message holds up its
// partition no longer than it lives (FL44). It returns false if the message must be loaded first.
func (a *ackPlan) endDelayAtExpiry(target *ackTarget, cur *state.Cursor) (ready bool) {
	p := target.Partition
	if cur == target.cursor || cur.InflightOrZero().NotBefore == 0 || !p.ExpiresFrom(cur.Committed+1) {
		return true
	}
	next := p.Reservations().Next(target.Group.Name, max(cur.Committed+1, p.Start))
	if target.Group.Conflation {
		next = max(next, cur.Inflight.AttemptEnd)
	}
	m, found, ready := a.messages.Get(p, next)
	if found && ready {
		cur.Inflight.NotBefore = min(cur.Inflight.NotBefore, state.Expiry(&m))
	}
	return ready
}
