package state

import "queend"

// A cursor keeps its progress in one of two forms: as one batch with marks, or as a table of jobs. The methods here
// answer for both, so that their callers need not know which.

// Parallel reports whether a cursor, which may be nil, delivers jobs. After a switch back to ordered delivery it does
// so until its open jobs are done.
func (c *Cursor) Parallel(p *Partition) bool {
	if c != nil && c.Inflight != nil {
		return c.Inflight.Jobs != nil
	}
	return p.HoldsJobs()
}

// Unconverted reports whether a cursor, which may be nil, still has the state of ordered delivery although its
// partition holds jobs (P11). Until ConvertToJobs, acks treat it as ordered, and pops claim nothing from it.
func (c *Cursor) Unconverted(p *Partition) bool {
	return c != nil && c.Inflight != nil && c.Inflight.Jobs == nil && p.HoldsJobs()
}

// HasOutstanding reports whether a cursor, which may be nil, has open jobs or a lease, live or expired.
func (c *Cursor) HasOutstanding() bool { return c.HasLease() || c.Jobs() != nil }

// Untouched returns the offset after the jobs that are open or done. Without open jobs it follows Committed.
func (c *Cursor) Untouched() queend.Offset {
	if t := c.Jobs(); t != nil {
		return t.Next
	}
	return c.Committed + 1
}

// IsDone reports whether the group has completed a message, in order or not.
func (c *Cursor) IsDone(off queend.Offset) bool {
	if c.Jobs() != nil {
		return c.Job(off).Done
	}
	return off <= c.Committed || c.Marks().IsDone(off)
}

// Standing returns what a cursor, which may be nil, knows of a message that is not done. isHead is as for asJob.
func (c *Cursor) Standing(off queend.Offset, isHead bool, o *Options) JobState {
	switch {
	case c == nil || c.Inflight == nil:
		return JobState{}
	case c.Inflight.Jobs != nil:
		return c.Job(off)
	}
	return c.asJob(off, isHead, o)
}

// TriedEnd returns an offset from which on no message has a Standing, other than the first pending one.
func (c *Cursor) TriedEnd() queend.Offset {
	f := c.InflightOrZero()
	if f.Jobs != nil {
		return f.Jobs.Next
	}
	last := f.SpanEnd()
	if f.Retry > 0 {
		last = max(last, f.RetryFor)
	}
	for _, r := range f.Marks.ReceivedFrom(0) {
		last = max(last, r.Offset)
	}
	for _, failed := range f.Failures.list() {
		last = max(last, failed.Offset)
	}
	return last + 1
}

// LastError returns the stored text of a message's last error, or "". The cursor may be nil.
func (c *Cursor) LastError(off queend.Offset) string {
	if c.Jobs() != nil {
		return c.Job(off).Error.String()
	}
	if c == nil || c.Inflight == nil || c.Inflight.Errors == nil {
		return ""
	}
	for _, e := range c.Inflight.Errors.List {
		if e.First <= off && off <= e.Last {
			return e.Text
		}
	}
	return ""
}
