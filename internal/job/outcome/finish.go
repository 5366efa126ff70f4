package outcome

import (
	"cmp"
	"slices"
	"sync"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// Step is what one record does to the cursor of a group, and why it passes the messages that it does.
type Step struct {
	Group     *state.Group
	Partition *state.Partition
	Before    *state.Cursor // stored or implied, or as an earlier step of the record has left it

	// One of these is the change. Finish completes the cursor, so a later step may begin with it.
	Cursor *state.Cursor
	Jobs   *state.JobEdit

	// Kind is the end of the passed messages, except for those of Own and Unmatched, and those that are cancelled.
	Kind      Kind
	Own       []Entry           // the messages with an entry of their own
	Unmatched []state.DoneRange // those that the filter of the group leaves out, in order
	// AutoAck means that the step delivers the messages that it completes, to Worker.
	AutoAck bool
	Worker  string

	cause string // see Remove
}

// Finish adds a step to a record, with the end of each message that it passes (J2). The caller holds the lock.
func Finish(e *engine.Engine, rec *state.Record, s *Step) {
	if s.extendsCompleted(e) {
		s.Cursor.Completed.End = s.Cursor.Committed + 1
		rec.AddCursor(s.Partition.ID, s.Cursor)
		return
	}
	f := newFinisher(For(e, rec, s.Group), s)
	f.mayEndRuns = s.Kind != Suspended && e.State.HasPlacedRuns()
	if s.Jobs != nil {
		f.passJobs()
		s.Jobs.AddTo(rec)
	} else {
		f.passMessages()
		rec.AddCursor(s.Partition.ID, s.Cursor)
	}
	f.flush()
}

// extendsCompleted recognizes the usual ack of an ordered queue, which only lengthens the range of its cursor.
func (s *Step) extendsCompleted(e *engine.Engine) bool {
	before, p := s.Before, s.Partition
	adjoins := s.Cursor != nil && before.Completed.End != 0 && before.Completed.End == before.Committed+1
	return adjoins && s.Kind == Completed && len(s.Own)+len(s.Unmatched) == 0 &&
		s.Cursor.Committed >= before.Committed &&
		before.Committed+1 >= p.Start && before.Marks() == nil && s.Cursor.Marks() == nil && !s.Group.Conflation &&
		!p.Queue.Options.Parallel && len(p.Reservations()) == 0 && !e.State.HasCancels(p)
}

// PassOne is Finish for the next message of a group, or for any one of its jobs. It ends as own says, if that is given.
func PassOne(w Writer, p *state.Partition, cur *state.Cursor, off queend.Offset, kind Kind, own ...Entry) {
	s := Step{Group: w.group, Partition: p, Before: cur, Kind: kind, Own: own}
	if cur.Parallel(p) {
		s.Jobs = state.EditJobs(p, w.group, cur)
		s.Jobs.Finish(off, off+1)
	} else {
		s.Cursor = cur.Passed(off)
	}
	Finish(w.engine, w.rec, &s)
	w.addInterrupted(p, cur, off)
}

// finisher sorts the messages that a step passes by their ends. It gets them in order.
type finisher struct {
	w              Writer
	Step           // a copy, so that the caller's may stay on its stack
	before         delivery.Position
	own            []Entry // the rest of Step.Own
	unmatched      []state.DoneRange
	newest         queend.Offset // the last message that a conflating group passes, which stands for the others
	cancelled      []Entry
	cancelledBytes int
	mayEndRuns     bool
	ranges         [Suspended + 1]*rangeWriter // by kind
}

// finishers are reused, because a seek or a purge needs one for each partition and group.
var finishers = sync.Pool{New: func() any { return new(finisher) }}

func newFinisher(w Writer, s *Step) *finisher {
	slices.SortStableFunc(s.Own, func(a, b Entry) int { return cmp.Compare(a.At.Offset, b.At.Offset) })
	f := finishers.Get().(*finisher)
	f.w, f.Step, f.own, f.unmatched = w, *s, s.Own, s.Unmatched
	f.before = delivery.Position{Cursor: s.Before, Committed: s.Before.Committed}
	f.before.Next = max(s.Before.Committed+1, s.Partition.Start)
	// Messages that were removed have ended then, but a worker that still holds one may complete it.
	isAck := s.Kind == Completed && !s.AutoAck
	if isAck && s.Before.Jobs() != nil {
		f.before.Next = s.Before.Committed + 1
	} else if isAck && s.Before.Leased(w.rec.Timestamp) {
		f.before.Next = min(f.before.Next, max(s.Before.Committed+1, s.Before.Inflight.AttemptStart))
	}
	return f
}

func (f *finisher) passJobs() {
	for _, span := range f.Jobs.Changes() {
		if span.Done {
			f.passPending(span.First, span.Last+1)
		}
	}
}

func (f *finisher) passMessages() {
	after := f.Cursor
	if f.Group.Conflation {
		f.eachPending(0, after.Committed+1, func(_, end queend.Offset) { f.newest = end - 1 })
	}
	f.passPending(0, after.Committed+1)
	for _, done := range after.Marks().DoneFrom(0) {
		f.passPending(done.First, done.Last+1)
	}
}

// eachPending visits the messages in [from, end) that were pending before the step.
func (f *finisher) eachPending(from, end queend.Offset, visit func(first, after queend.Offset)) {
	for from < end {
		first, after := f.before.NextPending(f.Group, f.Partition, from)
		from = min(after, end)
		if first >= from {
			return
		}
		visit(first, from)
	}
}

func (f *finisher) passPending(from, end queend.Offset) {
	f.eachPending(from, end, func(first, after queend.Offset) {
		if f.mayEndRuns {
			releaseRuns(f.w.engine, f.w.rec, f.Partition, first, after)
		}
		for annotation := range f.w.engine.State.Cancels(f.Partition, f.Group, first, after) {
			off := annotation.At.Offset
			f.passUncancelled(first, off)
			first = off
			if f.cancel(&annotation) {
				first++
			}
		}
		f.passUncancelled(first, after)
	})
}

// The cancelled messages of a step get entries of their own while the record has room. The others share ranges.
const (
	maxCancelBytes = 1 << 20
	cancelBytes    = 128 // of one, without its id
)

// cancel ends a cancelled message, unless its worker has completed it in time (J6), and reports whether it has.
func (f *finisher) cancel(annotation *state.JobAnnotation) bool {
	off := annotation.At.Offset
	job := f.standing(off)
	isInTime := f.Kind == Completed && job.Leased(f.w.rec.Timestamp)
	if f.isOwn(off) || isInTime {
		return false
	}
	f.cancelledBytes += cancelBytes + len(annotation.TxnID)
	if f.w.rec.Size()+f.cancelledBytes > maxCancelBytes {
		f.end(Cancelled, off, off+1)
	} else {
		f.cancelled = append(f.cancelled, CancelledBy(annotation, f.Partition, &job))
	}
	return true
}

func (f *finisher) standing(off queend.Offset) state.JobState {
	isHead := off <= max(f.Before.Committed+1, f.Before.InflightOrZero().AttemptStart)
	return f.Before.Standing(off, isHead, &f.Partition.Queue.Options)
}

// isOwn reports whether a message has an entry of its own. It forgets those before it.
func (f *finisher) isOwn(off queend.Offset) bool {
	for len(f.own) > 0 && f.own[0].At.Offset < off {
		f.own = f.own[1:]
	}
	return len(f.own) > 0 && f.own[0].At.Offset == off
}

func (f *finisher) passUncancelled(from, end queend.Offset) {
	for from < end {
		if f.isOwn(from) {
			from++
			continue
		}
		kind, until := f.kindFrom(from)
		if len(f.own) > 0 {
			until = min(until, f.own[0].At.Offset)
		}
		until = min(until, end)
		f.end(kind, from, until)
		from = until
	}
}

// kindFrom returns the end of a message without an entry of its own, and up to where the next ones have the same.
func (f *finisher) kindFrom(off queend.Offset) (kind Kind, until queend.Offset) {
	for len(f.unmatched) > 0 && f.unmatched[0].Last < off {
		f.unmatched = f.unmatched[1:]
	}
	switch {
	case f.Kind == Completed && off < f.newest:
		return Skipped, f.newest
	case len(f.unmatched) == 0:
		return f.Kind, f.Partition.End
	case f.unmatched[0].First <= off:
		return Skipped, f.unmatched[0].Last + 1
	}
	return f.Kind, f.unmatched[0].First
}

// end records the same end for some messages.
func (f *finisher) end(kind Kind, from, end queend.Offset) {
	x := rangeEntry(kind, f.Partition.ID, from, end)
	switch {
	case kind != Completed:
		x.Error = f.cause
		f.addRange(&x)
	case f.Jobs != nil || f.Partition.Queue.Options.Parallel:
		f.completeJobs(&x)
	case end <= f.Cursor.Committed+1 && f.w.version() == format7Entry:
		f.completeInCursor(state.OffsetRange{From: from, End: end})
	default:
		f.addRange(&x)
	}
}

// completeJobs adds a completed range of a job queue, which has the last attempt of each job (J10).
func (f *finisher) completeJobs(x *Entry) {
	for end := x.End; x.At.Offset < end; x.At.Offset = x.End {
		x.End = end // one span, or messages that were never delivered
		if f.Jobs == nil && x.At.Offset < f.Before.TriedEnd() {
			x.End = x.At.Offset + 1
		}
		job := f.standing(x.At.Offset)
		x.Started, x.Attempts, x.Failures = startOf(Completed, &job), int64(job.Deliveries), int64(job.Failures)
		x.Worker = job.Worker.String()
		if f.AutoAck {
			x.Started, x.Attempts, x.Worker = f.w.rec.Timestamp, x.Attempts+1, f.Worker
		}
		f.addRange(x)
	}
}

func (f *finisher) completeInCursor(r state.OffsetRange) {
	kept := &f.Cursor.Completed
	if kept.End == r.From && kept.End != 0 {
		kept.End = r.End
		return
	}
	if kept.End != 0 {
		f.addRange(new(rangeEntry(Completed, f.Partition.ID, kept.From, kept.End)))
	}
	*kept = r
}

func (f *finisher) addRange(x *Entry) {
	if f.ranges[x.Kind] == nil {
		f.ranges[x.Kind] = new(rangeWriter)
	}
	f.ranges[x.Kind].add(f.w, x)
}

// flush adds the remaining entries. The finisher cannot be used afterwards.
func (f *finisher) flush() {
	for _, rw := range f.ranges {
		if rw != nil {
			rw.flush(f.w)
			*rw = rangeWriter{}
		}
	}
	f.w.Add(f.Own...)
	f.w.Notify(f.Own...)
	f.w.Add(f.cancelled...)
	*f = finisher{ranges: f.ranges}
	finishers.Put(f)
}
