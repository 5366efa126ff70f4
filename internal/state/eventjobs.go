package state

import (
	"math"

	"queend"
	"queend/internal/disk/codec"
)

// JobsSet changes some jobs of one group in one partition. The cursor's Committed follows from the result. Plans make
// this event with a JobEdit.
type JobsSet struct {
	Partition    queend.PartitionID `dump:"partition"`
	Group        queend.GroupID     `dump:"group"`
	Next         queend.Offset      `dump:"next"`
	LastDelivery int64              `dump:"lastDelivery"`
	Spans        []JobSpan          `dump:"spans"` // in order, below Next and without overlaps
}

// Each span is encoded as its distance from the one before, its length, these flags, and then the parts of its state
// that differ from the last span that was not done. The jobs of a failed batch differ only in Until.
const (
	spanDone byte = 1 << iota
	spanUnacked
	spanReceived
	spanHasLease
	spanHasCounts
	spanHasError
	spanCumulative
	spanHasSize

	spanIndividual = spanDone // a span that is done has no other flag
)

func flagIf(is bool, flag byte) byte {
	if is {
		return flag
	}
	return 0
}

func (v *JobsSet) encode(e *codec.Encoder) {
	e.Byte(kindJobsSet)
	e.Uint(uint64(v.Partition))
	e.Uint(uint64(v.Group))
	e.Offset(v.Next)
	e.Int(v.LastDelivery)
	e.Uint(uint64(len(v.Spans)))
	var end queend.Offset
	before := &JobState{}
	for i := range v.Spans {
		span := &v.Spans[i]
		e.Uint(uint64(span.First - end))
		e.Uint(uint64(span.Last - span.First))
		end = span.Last + 1
		if span.Done {
			e.Byte(spanDone)
			continue
		}
		span.encodeAfter(e, before)
		before = &span.JobState
	}
}

func (j *JobState) encodeAfter(e *codec.Encoder, before *JobState) {
	hasLease := j.Lease != before.Lease || j.Claimed != before.Claimed || j.Worker != before.Worker
	hasCounts := j.Deliveries != before.Deliveries || j.Failures != before.Failures || j.Losses != before.Losses
	hasError := j.Error != before.Error
	hasSize := j.Size != before.Size
	e.Byte(flagIf(j.Unacked, spanUnacked) | flagIf(j.Received, spanReceived) | flagIf(j.Cumulative, spanCumulative) |
		flagIf(hasLease, spanHasLease) | flagIf(hasCounts, spanHasCounts) | flagIf(hasError, spanHasError) |
		flagIf(hasSize, spanHasSize) | flagIf(j.Individual && j.Unacked, spanIndividual))
	e.Int(j.Until - before.Until)
	e.Int(j.FirstAt - before.FirstAt)
	if hasLease {
		e.ID(j.Lease)
		e.Int(j.Claimed - before.Claimed)
		e.Text(j.Worker.String())
	}
	if hasCounts {
		e.Int(int64(j.Deliveries))
		e.Int(int64(j.Failures))
		e.Int(int64(j.Losses))
	}
	if hasError {
		e.Text(j.Error.String())
	}
	if hasSize {
		e.Uint(uint64(j.Size))
	}
}

func (v *JobsSet) decode(d *codec.Decoder) {
	v.Partition = queend.PartitionID(d.Uint())
	v.Group = queend.GroupID(d.Uint())
	v.Next = d.Offset()
	v.LastDelivery = d.Int()
	v.Spans = append(v.Spans[:0], make([]JobSpan, d.Count(3))...)
	var end queend.Offset
	var last JobState
	for i := range v.Spans {
		span := &v.Spans[i]
		span.First = end + queend.Offset(d.Uint())
		span.Last = span.First + queend.Offset(d.Uint())
		if span.First < end || span.Last < span.First || span.Last >= v.Next {
			d.Fail("the spans of jobs are out of order")
			return
		}
		end = span.Last + 1
		flags := d.Byte()
		span.Done = flags == spanDone
		if !span.Done {
			last.decodeChanges(d, flags)
			span.JobState = last
		}
	}
}

func (j *JobState) decodeChanges(d *codec.Decoder, flags byte) {
	j.Unacked, j.Received, j.Cumulative = flags&spanUnacked != 0, flags&spanReceived != 0, flags&spanCumulative != 0
	j.Individual = j.Unacked && flags&spanIndividual != 0
	j.Until += d.Int()
	j.FirstAt += d.Int()
	if flags&spanHasLease != 0 {
		j.Lease = d.ID()
		j.Claimed += d.Int()
		j.Worker = Share(d.Text())
	}
	if flags&spanHasCounts != 0 {
		j.Deliveries = int32(d.Int())
		j.Failures = int32(d.Int())
		j.Losses = int32(d.Int())
	}
	if flags&spanHasError != 0 {
		j.Error = Share(d.Text())
	}
	if flags&spanHasSize != 0 {
		j.Size = uint32(d.Uint())
	}
}

func (v *JobsSet) apply(s *State, timestamp int64) {
	p, g := s.Partitions.Get(v.Partition), s.Groups[v.Group]
	if p == nil || g == nil || len(v.Spans) == 0 {
		return
	}
	s.touchPartition(p)
	p.LastUse = max(p.LastUse, timestamp) // the entry of a checkpoint has no time
	cur := &Cursor{Group: g.ID, Committed: v.Next - 1, LastDelivery: v.LastDelivery}
	old := p.Cursors.Find(g.ID)
	if old == nil {
		s.CursorsAdded++
	} else {
		cur.Completed = old.Completed
	}
	if old.Jobs() != nil {
		cur.Inflight = old.Inflight
	} else {
		cur.Inflight = &Inflight{Jobs: &Jobs{Next: v.Spans[0].First, spans: newSortedMap[queend.Offset, *JobSpan]()}}
	}
	t := cur.Jobs()
	doneBefore := int64(t.Next) - t.count
	for i := range v.Spans {
		s.putSpan(p, g, t, &v.Spans[i])
	}
	t.Next = v.Next
	if first := t.FirstFrom(math.MinInt64); first != nil {
		cur.Committed = first.First - 1
	} else {
		cur.Inflight = nil
	}
	p.Cursors.put(cur)
	g.noteJobs(p.ID, cur.Inflight != nil)
	s.Observer.JobsChanged(p, g, v.Spans, int64(t.Next)-t.count-doneBefore)
}

// putSpan replaces what a table has about the jobs of a span.
func (s *State) putSpan(p *Partition, g *Group, t *Jobs, span *JobSpan) {
	s.splitSpan(p, g, t, span.First)
	s.splitSpan(p, g, t, span.Last+1)
	var replaced []*JobSpan
	for old := t.FirstFrom(span.First); old != nil && old.First <= span.Last; old = t.FirstFrom(span.First) {
		t.spans.Delete(old.Last)
		t.count -= old.Len()
		t.bytes -= old.bytes()
		replaced = append(replaced, old)
	}
	var stored *JobSpan
	if !span.Done {
		stored = new(*span)
		t.spans.Set(stored.Last, stored)
		t.count += stored.Len()
		t.bytes += stored.bytes()
	}
	s.Observer.SpansReplaced(p, g, replaced, stored)
}

// splitSpan makes a span begin at an offset, if one contains it.
func (s *State) splitSpan(p *Partition, g *Group, t *Jobs, at queend.Offset) {
	whole := t.At(at)
	if whole == nil || whole.First == at {
		return
	}
	left, right := new(whole.Within(whole.First, at)), new(whole.Within(at, whole.Last+1))
	t.spans.Set(left.Last, left)
	t.spans.Set(right.Last, right)
	s.Observer.SpanSplit(p, g, whole, left, right)
}

func (g *Group) noteJobs(p queend.PartitionID, has bool) {
	switch {
	case !has:
		delete(g.withJobs, p)
	case g.withJobs == nil:
		g.withJobs = map[queend.PartitionID]bool{p: true}
	default:
		g.withJobs[p] = true
	}
}

// dropJobs removes the cursors of a deleted group that have open jobs, which are too large to be left behind.
func (s *State) dropJobs(g *Group) {
	for id := range inOrderIfFew(g.withJobs) {
		if p := s.Partitions.Get(id); p != nil && p.Cursors.Find(g.ID).Jobs() != nil {
			s.touchPartition(p)
			p.Cursors.remove(g.ID)
		}
	}
}
