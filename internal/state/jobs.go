package state

import (
	"iter"

	"queend"
)

// Jobs is the progress of a group on a partition whose messages are delivered in parallel
// (docs/rules/parallel-rules.md). A job is done if it is below Next and in no span.
//
//	offset   3    4    5    6    7    8    9    10
//	       done [delayed] done [ leased ] done  waiting ...
//	         ^ Committed                        ^ Next
//
// A cursor has this table only while it has a span, so a cursor at rest means the same in both kinds of delivery.
// Unlike the rest of a cursor, the table is modified in place, by JobsSet. A nil table is empty.
type Jobs struct {
	Next  queend.Offset                      // no job from here on was delivered or passed
	spans sortedMap[queend.Offset, *JobSpan] // by Last; copy-on-write, so that a checkpoint can read it in steps
	count int64                              // of the jobs in spans
	bytes int64                              // the sum of their sizes
}

// JobSpan is consecutive jobs in the same state, such as the batch of one pop. None of them is reserved for another
// group. A stored span is never modified.
type JobSpan struct {
	First queend.Offset `dump:"first"`
	Last  queend.Offset `dump:"last"`
	JobState
}

// JobState is what a group knows of one job (P2). The zero value is that of a job which was never delivered.
type JobState struct {
	// Until is the end of the lease, or else of the retry delay. Both end by a comparison with the clock.
	Until int64 `dump:"until,omitzero"`

	Lease   queend.ID  `dump:"lease,omitzero"`   // of the last delivery
	Claimed int64      `dump:"claimed,omitzero"` // the time of the last delivery
	FirstAt int64      `dump:"firstAt,omitzero"` // and of the first
	Worker  SharedText `dump:"worker,omitzero"`
	Error   SharedText `dump:"error,omitzero"` // the last that a worker has reported; may be encrypted

	Deliveries int32 `dump:"deliveries,omitzero"`
	Failures   int32 `dump:"failures,omitzero"` // charged to the retry budget
	Losses     int32 `dump:"losses,omitzero"`   // deliveries that no ack has ended, including a running one (A3)

	Size uint32 `dump:"size,omitzero"` // what the job counts towards maxBytes (P7); 0: unknown

	Unacked    bool `dump:"unacked,omitzero"`    // no ack has ended the lease, which may have expired
	Received   bool `dump:"received,omitzero"`   // the lease is a visibility timeout (SQ40)
	Cumulative bool `dump:"cumulative,omitzero"` // the lease is from ordered delivery, and keeps its acks (P11)
	Individual bool `dump:"individual,omitzero"` // the same with individual acks; stored only with Unacked
	Done       bool `dump:"done,omitzero"`       // never set in a stored span
}

// Leased reports whether the job has a live lease.
func (j *JobState) Leased(now int64) bool { return j.Unacked && now < j.Until }

// Holds reports whether a lease is the live one.
func (j *JobState) Holds(lease queend.ID, now int64) bool { return j.Leased(now) && j.Lease == lease }

// Uncount notes that the last delivery was not lost.
func (j *JobState) Uncount(o *Options) { j.Losses = int32(survived(int64(j.Losses), o)) }

// Len returns the number of jobs in the span.
func (s *JobSpan) Len() int64 { return int64(s.Last-s.First) + 1 }

func (s *JobSpan) bytes() int64 { return s.Len() * int64(s.Size) }

// Jobs returns the open jobs of a cursor. Either may be nil.
func (c *Cursor) Jobs() *Jobs { return c.InflightOrZero().Jobs }

// Job returns the state of one job, for a cursor that delivers in parallel.
func (c *Cursor) Job(off queend.Offset) JobState {
	t := c.Jobs()
	if t == nil {
		return JobState{Done: off <= c.Committed}
	}
	if span := t.At(off); span != nil {
		return span.JobState
	}
	return JobState{Done: off < t.Next}
}

// Copy takes constant time, and needs the lock. The result can be read without it.
func (t *Jobs) Copy() *Jobs { return &Jobs{t.Next, copyOfMap(t.spans), t.count, t.bytes} }

// FirstFrom returns the first span that ends at or after an offset, or nil.
func (t *Jobs) FirstFrom(off queend.Offset) (first *JobSpan) {
	if t != nil {
		concreteMap(t.spans).Ascend(off, func(_ queend.Offset, span *JobSpan) bool {
			first = span
			return false
		})
	}
	return first
}

// LastBefore returns the last span that ends before an offset, or nil.
func (t *Jobs) LastBefore(off queend.Offset) (last *JobSpan) {
	if t != nil {
		concreteMap(t.spans).Descend(off-1, func(_ queend.Offset, span *JobSpan) bool {
			last = span
			return false
		})
	}
	return last
}

// SpanStep is how many spans one hold of the lock should examine or change.
const SpanStep = 4096

// StepEnd shortens the range [from, end) to SpanStep spans, and returns its end.
func (t *Jobs) StepEnd(from, end queend.Offset) queend.Offset {
	left := SpanStep
	for span := range t.Overlapping(from, end) {
		if left == 0 {
			return span.First
		}
		left--
	}
	return end
}

// At returns the span with an offset, or nil.
func (t *Jobs) At(off queend.Offset) *JobSpan {
	if span := t.FirstFrom(off); span != nil && span.First <= off {
		return span
	}
	return nil
}

// Overlapping yields the stored spans with a job in [from, end). The table must not change meanwhile.
func (t *Jobs) Overlapping(from, end queend.Offset) iter.Seq[*JobSpan] {
	return func(yield func(*JobSpan) bool) {
		if t != nil && from < end {
			concreteMap(t.spans).Ascend(from, func(_ queend.Offset, span *JobSpan) bool {
				return span.First < end && yield(span)
			})
		}
	}
}

// Within returns the part of the span in [from, end), which it must overlap.
func (s *JobSpan) Within(from, end queend.Offset) JobSpan {
	return JobSpan{max(s.First, from), min(s.Last, end-1), s.JobState}
}

// Count counts the jobs in [from, end) that are in a span. If the range reaches Next it visits only the spans before
// it, so counting a lag needs no walk.
func (t *Jobs) Count(from, end queend.Offset) (n int64) {
	if t == nil || from >= t.Next {
		return 0
	}
	if end >= t.Next {
		return t.count - t.Count(0, from)
	}
	for span := range t.Overlapping(from, end) {
		n += int64(min(span.Last+1, end) - max(span.First, from))
	}
	return n
}

// BytesFrom adds up the sizes of the jobs in spans from an offset on. It visits only the spans before that.
func (t *Jobs) BytesFrom(from queend.Offset) int64 {
	n := t.bytes
	for span := range t.Overlapping(0, from) {
		before := span.Within(0, from)
		n -= before.bytes()
	}
	return n
}

// RemovalStep returns how far one hold of the lock may move the first retained offset towards start.
func (p *Partition) RemovalStep(start queend.Offset) queend.Offset {
	for cur := range p.Cursors.All() {
		start = cur.Jobs().StepEnd(p.Start, start)
	}
	return start
}
