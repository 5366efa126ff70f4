package consume

import (
	"queend"
	"queend/internal/state"
)

// A batch that was leased before its queue became parallel keeps the acks of ordered delivery (P11). Its worker may
// ack only the last message, or stop at the first failure.

// followBatch settles the jobs of such a batch that no item names. Cumulative acks complete them, up to a job
// that is handed back (R23). Any nack ends the lease of the others (R25). It reports whether the lease goes on.
func (x *jobAck) followBatch() (held bool) {
	jobs := x.target.cursor.Jobs()
	first := jobs.FirstFrom(0) // such a batch comes first
	if !x.inBatch(first) {
		return false
	}
	through, nacked := x.reachInBatch()
	if !first.Cumulative {
		through = queend.NoOffset
	}
	for span := first; x.inBatch(span); span = jobs.FirstFrom(span.Last + 1) {
		for at := span.First; at <= span.Last; at++ {
			switch i, named := x.named.find(at); {
			case named && x.cannotFile(&x.verdicts[i]):
				through, held = queend.NoOffset, true
			case named && !x.finishes(&x.verdicts[i]):
				through = queend.NoOffset
			case named || !x.target.job(at).Unacked:
			case at <= through:
				x.verdicts = append(x.verdicts, verdict{at: at, signal: Completed})
			case nacked:
				job := x.handedBack(x.target.job(at), &verdict{at: at, signal: Retry})
				job.Lease = queend.ID{} // so that a late nack does not pass for a repeated one
				x.target.jobs.set(at, job)
			default:
				return true
			}
		}
	}
	return held
}

// reachInBatch returns the last job that stands for those before it: a completed one, or the first nack if that gives
// its job up (R26).
func (x *jobAck) reachInBatch() (last queend.Offset, nacked bool) {
	last = queend.NoOffset
	var firstNack *verdict
	for i, v := range x.verdicts {
		switch {
		case !x.inBatch(x.target.cursor.Jobs().At(v.at)) || x.cannotFile(&v):
		case v.signal == Completed:
			last = max(last, v.at)
		case firstNack == nil || v.at < firstNack.at:
			firstNack = &x.verdicts[i]
		}
	}
	if firstNack != nil && x.finishes(firstNack) {
		last = max(last, firstNack.at)
	}
	return last, firstNack != nil
}

func (x *jobAck) inBatch(span *state.JobSpan) bool {
	if span == nil || !span.Leased(x.rec.Timestamp) {
		return false
	}
	return span.Cumulative || span.Individual
}

func (x *jobAck) finishes(v *verdict) bool {
	return v.signal == Completed || v.signal == DLQ || x.exhausts(v)
}

// cannotFile reports whether a verdict will be rejected, because the message for its dead letter is gone (R31).
func (x *jobAck) cannotFile(v *verdict) bool {
	p := x.target.Partition
	if v.at >= p.Start {
		return false
	}
	filesFailure := x.exhausts(v) && state.FilesDeadLetters(&p.Queue.Options)
	return v.signal == DLQ || filesFailure
}
