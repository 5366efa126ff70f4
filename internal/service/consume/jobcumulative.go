package consume

import (
	"queend"
	"queend/internal/core/state"
)

// followCumulativeAcks follows R23 for a batch that was leased before its queue became parallel, because its worker may
// ack only the last message. A completed job stands for those before it, and so does the first nack if that gives its
// job up (R26).
func (x *jobAck) followCumulativeAcks() {
	jobs := x.target.cursor.Jobs()
	if !x.isCumulative(jobs.FirstFrom(0)) { // such a batch comes first
		return
	}
	last := queend.NoOffset
	var firstNack *verdict
	for i, v := range x.verdicts {
		switch {
		case !x.isCumulative(jobs.At(v.at)):
		case v.signal == Completed:
			last = max(last, v.at)
		case firstNack == nil || v.at < firstNack.at:
			firstNack = &x.verdicts[i]
		}
	}
	if firstNack != nil {
		x.endCumulativeAcks()
		if x.finishes(firstNack) {
			last = max(last, firstNack.at)
		}
	}
	x.completeThrough(last)
}

func (x *jobAck) isCumulative(span *state.JobSpan) bool {
	return span != nil && span.Cumulative && span.Leased(x.rec.Timestamp)
}

func (x *jobAck) finishes(v *verdict) bool {
	return v.signal == Completed || v.signal == DLQ || x.exhausts(v)
}

// cumulativeJobs yields what is left of that batch.
func (x *jobAck) cumulativeJobs(yield func(queend.Offset) bool) {
	jobs := x.target.cursor.Jobs()
	for span := jobs.FirstFrom(0); x.isCumulative(span); span = jobs.FirstFrom(span.Last + 1) {
		for at := span.First; at <= span.Last; at++ {
			if !yield(at) {
				return
			}
		}
	}
}

// endCumulativeAcks makes later acks settle only the jobs that they name, because a nack ends an ordered lease (R25).
func (x *jobAck) endCumulativeAcks() {
	for at := range x.cumulativeJobs {
		job := x.target.job(at)
		job.Cumulative = false
		x.target.jobs.set(at, job)
	}
}

// completeThrough completes the jobs that no item names. It stops at one that is handed back.
func (x *jobAck) completeThrough(last queend.Offset) {
	for at := range x.cumulativeJobs {
		i, named := x.named.find(at)
		handedBack := named && !x.finishes(&x.verdicts[i])
		if at > last || handedBack {
			return
		}
		if !named && x.target.job(at).Unacked {
			x.verdicts = append(x.verdicts, verdict{at: at, signal: Completed})
		}
	}
}
