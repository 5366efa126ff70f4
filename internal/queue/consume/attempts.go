package consume

import (
	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/segment"
)

// A delivery that does not complete a job joins its history (J10).

// maxAttemptError bounds the error of an attempt, with its stack.
const maxAttemptError = 4 << 10

// noteAttempt plans the entry for a delivery that an ack ends with a signal. job is its state before the request.
func (a *ackPlan) noteAttempt(target *ackTarget, at queend.Offset, job *state.JobState, signal Signal, text string) {
	q := target.Partition.Queue
	if signal == Completed || !job.Unacked || !outcome.KeepsAttempts(a.svc.engine, q) {
		return
	}
	kind := outcome.Failed
	if signal == Retry {
		kind = outcome.Postponed
	}
	text = delivery.Shorten(text, maxAttemptError)
	if q.Options.EncryptionEnabled {
		text = a.svc.engine.Keys.EncryptText(text)
	}
	target.attempts = append(target.attempts, outcome.AttemptOf(kind, target.Partition, at, job, text))
}

// noteLost adds the entries for the messages of a candidate whose last lease has expired.
func (cl *popClaim) noteLost(rec *state.Record, c *candidate, msgs []segment.Message) {
	if !c.pos.Cursor.HasOutstanding() || !outcome.KeepsAttempts(cl.svc.engine, c.partition.Queue) {
		return
	}
	var lost []outcome.Entry
	for i, tried := 0, c.pos.Cursor.TriedEnd(); i < len(msgs); i++ {
		if off := msgs[i].Offset; off < tried {
			if job := c.pos.Standing(c.partition, off); job.Unacked {
				lost = append(lost, outcome.AttemptOf(outcome.Lost, c.partition, off, &job, ""))
			}
		}
	}
	outcome.For(cl.svc.engine, rec, c.group).Add(lost...)
}
