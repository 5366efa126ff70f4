package state

import (
	"cmp"
	"math"

	"queend"
)

// ConvertToJobs adds the events that give each message of an unconverted cursor its own lease, delay and counts.
func ConvertToJobs(rec *Record, p *Partition, g *Group, cur *Cursor) {
	if !cur.Leased(rec.Timestamp) { // the first job must not inherit the retry of a removed message (R9)
		cur = cur.Within(p.Start)
	}
	f, plain := cur.Inflight, cur.SetTo(g.ID, cur.Committed+1)
	rec.Add(&CursorSet{Partition: p.ID, Cursor: plain})
	if f == nil {
		return
	}
	edit := EditJobs(p, g, &plain)
	first, last := max(cur.Committed+1, p.Start), max(cur.TriedEnd()-1, f.RetryFor)
	if cur.Leased(rec.Timestamp) && !f.Conflated { // its worker may complete messages that have been removed
		first = max(cur.Committed+1, f.AttemptStart)
	}
	for _, done := range f.Marks.DoneFrom(first) {
		edit.Finish(max(done.First, first), done.Last+1)
	}
	isHead := true
	for off := first; off <= max(last, first) && off < p.End; off++ {
		if !cur.IsDone(off) && p.Reservations().Next(g.Name, off) == off {
			edit.Set(off, cur.asJob(off, isHead, &p.Queue.Options))
			isHead = false
		}
	}
	edit.AddTo(rec)
}

// asJob returns what an ordered cursor knows of one message. The retry count and the delay of a partition go to the
// message that has failed, which is the first unless the cursor names another.
func (c *Cursor) asJob(off queend.Offset, isHead bool, o *Options) (job JobState) {
	f, received := c.Inflight, c.Marks().ReceivedAt(off)
	deliveries, hasFailed := received.Count, isHead
	if o.RetryPerMessage && f.Retry > 0 {
		hasFailed = off == f.RetryFor
	}
	if hasFailed {
		job.Until = f.NotBefore
	}
	if hasFailed || o.RetryPerMessage {
		job.Failures = saturated(c.RetriesOf(off, o))
	}
	deliveries = max(deliveries, int64(job.Failures), min(job.Until, 1))
	inBatch := f.AttemptStart <= off && off <= f.SpanEnd()
	if inBatch && received.Count == 0 {
		deliveries = max(deliveries, f.Attempts, 1)
	}
	if deliveries == 0 {
		return JobState{}
	}
	job.Deliveries, job.Error = saturated(deliveries), Share(c.LastError(off))
	job.Claimed, job.FirstAt = c.LastDelivery, cmp.Or(received.First, c.LastDelivery)
	if off == f.HeadOffset {
		job.Losses = saturated(f.HeadAttempts)
	}
	if inBatch && c.HasLease() {
		job.Unacked, job.Lease, job.Until, job.Worker = true, f.Lease, f.LeaseUntil, Share(f.Worker)
		job.Received = received.Count > 0 && received.Early != Never
		job.Cumulative = !o.AckIndividually && !job.Received
		job.Individual = o.AckIndividually && !job.Received
	}
	if job.Received {
		job.Until -= received.Early
	}
	return job
}

func saturated(n int64) int32 { return int32(min(n, math.MaxInt32)) }

// OneMore raises a count of a job, which stops at its highest value.
func OneMore(n int32) int32 { return saturated(int64(n) + 1) }
