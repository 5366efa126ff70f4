package state

import (
	"cmp"
	"fmt"
	"slices"

	"queend"
)

// JobEdit collects the changes that one record makes to the jobs of a group in a partition. They may come in any order,
// but each job may be changed only once.
type JobEdit struct {
	partition *Partition
	group     *Group
	event     JobsSet // its Next is still that of the cursor
}

// EditJobs begins an edit of a stored or implied cursor, which must have no state of ordered delivery.
func EditJobs(p *Partition, g *Group, cur *Cursor) *JobEdit {
	event := JobsSet{Partition: p.ID, Group: g.ID, Next: cur.Untouched(), LastDelivery: cur.LastDelivery}
	return &JobEdit{p, g, event}
}

// Put gives jobs a new state.
func (x *JobEdit) Put(span JobSpan) { x.event.Spans = appendSpan(x.event.Spans, &span) }

// Set is Put for one job.
func (x *JobEdit) Set(off queend.Offset, job JobState) { x.Put(JobSpan{off, off, job}) }

// Finish makes the jobs in [from, end) done. Such an edit must go through outcome.Finish, which records why.
func (x *JobEdit) Finish(from, end queend.Offset) {
	if from < end {
		x.Put(JobSpan{from, end - 1, JobState{Done: true}})
	}
}

// NoteDelivery sets the time of the cursor's last delivery.
func (x *JobEdit) NoteDelivery(now int64) { x.event.LastDelivery = now }

// Len returns the number of spans so far.
func (x *JobEdit) Len() int { return len(x.event.Spans) }

// Changes returns the spans so far, in order.
func (x *JobEdit) Changes() []JobSpan {
	slices.SortFunc(x.event.Spans, func(a, b JobSpan) int { return cmp.Compare(a.First, b.First) })
	return x.event.Spans
}

// AddTo adds the changes to a record, if there are any. New jobs that they have overtaken go on waiting, in spans.
func (x *JobEdit) AddTo(rec *Record) {
	changes := x.Changes()
	if len(changes) == 0 {
		return
	}
	event := x.event
	event.Spans = make([]JobSpan, 0, len(changes))
	for i := range changes {
		if i > 0 && changes[i].First <= changes[i-1].Last { // no start could decode the record
			panic(fmt.Sprintf("broker: job %d of %s is changed twice", changes[i].First, x.partition.Label()))
		}
		for from, end := range x.partition.RangesFor(x.group.Name, event.Next, changes[i].First) {
			event.Spans = appendSpan(event.Spans, &JobSpan{First: from, Last: end - 1})
		}
		event.Spans = appendSpan(event.Spans, &changes[i])
		event.Next = max(event.Next, changes[i].Last+1)
	}
	if x.partition.Queue.Options.MaxBytes > 0 {
		x.partition.estimateSizes(event.Spans)
	}
	rec.Add(&event)
}

// estimateSizes gives a size to the jobs that enter a table without a claim, as in a seek or an import.
func (p *Partition) estimateSizes(spans []JobSpan) {
	for i := range spans {
		if span := &spans[i]; !span.Done && span.Size == 0 {
			stored := p.BytesFrom(span.First) - p.BytesFrom(span.Last+1)
			span.Size = uint32(max(stored/span.Len(), 1))
		}
	}
}

// appendSpan appends a span, or joins it to the last.
func appendSpan(all []JobSpan, span *JobSpan) []JobSpan {
	if n := len(all); n > 0 && all[n-1].Last+1 == span.First && all[n-1].JobState == span.JobState {
		all[n-1].Last = span.Last
		return all
	}
	return append(all, *span)
}

// DiscardJobs adds the event that finishes a cursor's open jobs in [from, end), if it has any, except for the spans
// that keep accepts.
func DiscardJobs(rec *Record, p *Partition, cur *Cursor, from, end queend.Offset, keep func(*JobSpan) bool) {
	t := cur.Jobs()
	if t == nil {
		return
	}
	from, end = max(from, cur.Committed+1), min(end, t.Next)
	edit := EditJobs(p, &Group{ID: cur.Group}, cur) // it overtakes no new job, so it needs no name
	whole := from == cur.Committed+1 && end == t.Next
	for span := range t.Overlapping(from, end) {
		if keep(span) {
			edit.Finish(from, span.First)
			from, whole = span.Last+1, false
		}
	}
	if whole { // which takes no time for each span
		rec.Add(&CursorSet{Partition: p.ID, Cursor: cur.SetTo(cur.Group, end)})
		return
	}
	edit.Finish(from, end)
	edit.AddTo(rec)
}
