package consume

import (
	"queend"
	"queend/internal/inspect/traffic"
	"queend/internal/state"
)

// ending is deliveries that began together and end alike. A plan collects them for the metrics, which count them only
// when it commits.
type ending struct {
	queue   *state.Queue
	outcome traffic.Outcome
	claimed int64 // 0 if no lease held the messages
}

type endings struct {
	ending
	messages int
}

func (a *ackPlan) noteEnd(e ending, messages int) {
	all := a.buffers.endings
	if n := len(all); n > 0 && all[n-1].ending == e {
		all[n-1].messages += messages
		return
	}
	a.buffers.endings = append(all, endings{e, messages})
}

func (a *ackPlan) countEnds() {
	for _, e := range a.buffers.endings {
		traffic.CountOutcome(e.queue, e.outcome, e.messages)
		if e.claimed > 0 {
			traffic.WorkOf(e.queue).Run.Observe(a.rec.Timestamp-e.claimed, int64(e.messages))
		}
	}
}

// outcomeOf returns what an ack that has succeeded means for its message.
func outcomeOf(signal Signal, result *AckResult) traffic.Outcome {
	switch {
	case result.DLQ || result.Dropped:
		return traffic.Failed
	case signal == Failed:
		return traffic.Retried
	case signal == Retry:
		return traffic.Postponed
	}
	return traffic.Completed
}

// noteJobEnd is noteEnd for a job, given its state before the ack.
func (a *ackPlan) noteJobEnd(target *ackTarget, job *state.JobState, outcome traffic.Outcome) {
	e := ending{queue: target.Partition.Queue, outcome: outcome}
	if job.Unacked {
		e.claimed = job.Claimed
	}
	a.noteEnd(e, 1)
}

// noteBatchEnds is noteEnd for the items of an ordered partition, and for the messages that they complete without
// naming them (R23).
func (a *ackPlan) noteBatchEnds(target *ackTarget, s *settling, out *settlement) {
	e, unnamed := ending{queue: target.Partition.Queue}, queend.Offset(0)
	if s.cursor.HasLease() {
		e.claimed = s.cursor.Inflight.Claimed
	}
	if hasNoGaps := !target.Group.Conflation && target.Group.Filter == nil; hasNoGaps && s.cursor.Marks() == nil {
		unnamed = out.cursor.Committed - max(s.cursor.Committed, target.Partition.Start-1)
	}
	for i := range out.results {
		it, result := &s.items[i], &out.results[i]
		if !result.Success || result.Noop {
			continue
		}
		if out.cursor.IsDone(it.at) {
			unnamed--
		} else if it.signal == Completed { // it follows a failure, and is delivered again
			continue
		}
		e.outcome = outcomeOf(it.signal, result)
		if it.signal != Completed && a.svc.state.IsCancelled(target.Partition, target.Group, it.at) {
			e.outcome = traffic.Cancelled
		}
		a.noteEnd(e, 1)
	}
	if unnamed > 0 {
		e.outcome = traffic.Completed
		a.noteEnd(e, int(unnamed))
	}
}

// countStarts counts the wait of each message that a claim delivers for the first time.
func (cl *popClaim) countStarts(q *state.Queue, now int64, messages []Delivered) {
	work := traffic.WorkOf(q)
	for i := range messages {
		if m := &messages[i]; m.Attempt == 1 {
			work.Wait.Observe(now-m.Time, 1)
		}
	}
	if cl.req.AutoAck {
		work.Outcomes[traffic.Completed] += uint64(len(messages))
	}
}
