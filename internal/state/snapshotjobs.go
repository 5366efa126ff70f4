package state

import "queend"

// The open jobs of a cursor are too many to encode in one hold of the lock. Saving their partition freezes them, and
// the walk writes them in steps, after all groups.

// frozenJobs are the jobs of a cursor as they were at the cut.
type frozenJobs struct {
	event JobsSet // without spans
	spans sortedMap[queend.Offset, *JobSpan]
}

// spansPerEntry is how many spans one entry of a checkpoint has. The digest depends on it.
const spansPerEntry = 256

// freezeJobs returns the cursor without its jobs, which it leaves to the walk.
func (s *State) freezeJobs(p *Partition, cur *Cursor) *Cursor {
	t := cur.Jobs()
	if t == nil {
		return cur
	}
	event := JobsSet{Partition: p.ID, Group: cur.Group, Next: t.Next, LastDelivery: cur.LastDelivery}
	s.tracker.jobs = append(s.tracker.jobs, frozenJobs{event, copyOfMap(t.spans)})
	return new(cur.SetTo(cur.Group, cur.Committed+1))
}

// jobs saves the jobs that have been frozen so far.
func (w *walk) jobs() {
	t := &w.state.tracker
	all := t.jobs
	t.jobs = nil
	for _, frozen := range all {
		event, left := frozen.event, frozen.spans.Len()
		t.savedSpans += int64(left)
		for _, span := range frozen.spans.Scan {
			event.Spans = append(event.Spans, *span)
			left--
			if len(event.Spans) == spansPerEntry || left == 0 {
				t.entries.Entry(event.encode)
				event.Spans = event.Spans[:0]
			}
			w.step()
		}
	}
}

// SavedSpans returns how many spans the last walk has saved.
func (s *State) SavedSpans() int64 { return s.tracker.savedSpans }
