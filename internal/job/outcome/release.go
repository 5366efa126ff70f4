package outcome

import (
	"maps"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// A retry, or a wake beside other groups, reserves the new message of a run for its group. The record that ends the run
// releases that message, so that a new group or a seek back gets it (WF5). The other groups skip it in the same record,
// because they may have had an earlier message of the run.

// Release makes a record release the last message of a finished run, if that is reserved. The events are added at the
// commit, because the record may yet change the cursors of the other groups.
func Release(e *engine.Engine, rec *state.Record, at state.Address) {
	if !e.State.Partitions.Peek(at.Partition).IsReserved(at.Offset) {
		return
	}
	if rec.Releases == nil {
		rec.BeforeCommit = func() { addReleases(e, rec) }
	}
	rec.Releases = append(rec.Releases, at)
}

// releaseRuns is Release for the runs among the messages in [from, end).
func releaseRuns(e *engine.Engine, rec *state.Record, p *state.Partition, from, end queend.Offset) {
	for _, r := range p.Reservations().Within(from, end) {
		for key := range e.State.RunsIn(p, max(from, r.First), min(end, r.Last+1)) {
			run, _ := e.State.Run(key)
			Release(e, rec, run.At)
		}
	}
}

func addReleases(e *engine.Engine, rec *state.Record) {
	planned := cursorsOf(rec)
	for id, messages := range byPartition(rec.Releases) {
		p := e.State.Partitions.Get(id)
		others, areJobs := planned.stepsOfOthers(p, messages)
		if !areJobs { // steps do not work in an ordered partition
			continue
		}
		for i := range others {
			skipReleased(For(e, rec, others[i].Group), &others[i], messages)
		}
		for _, m := range messages {
			rec.Add(&state.Reserved{Partition: id, Reservation: state.Reservation{First: m.From, Last: m.From}})
		}
	}
}

// skipReleased ends the messages that are reserved for another group than that of a step.
func skipReleased(w Writer, s *Step, messages []state.OffsetRange) {
	p, edit := s.Partition, state.EditJobs(s.Partition, s.Group, s.Before)
	var skipped rangeWriter
	for _, m := range messages {
		if p.Reservations().Within(m.From, m.End)[0].Group == s.Group.Name {
			continue
		}
		if m.From >= s.Before.Untouched() {
			edit.Finish(m.From, m.End)
		}
		skipped.add(w, new(rangeEntry(Skipped, p.ID, m.From, m.End)))
	}
	edit.AddTo(w.rec)
	skipped.flush(w)
}

// plannedCursors has the cursors that a record changes, as far as a JobEdit needs them. One that it removes is nil.
type plannedCursors map[cursorKey]*state.Cursor

type cursorKey struct {
	partition queend.PartitionID
	group     queend.GroupID
}

func cursorsOf(rec *state.Record) plannedCursors {
	all := plannedCursors{}
	rec.EachEvent(func(ev state.Event) {
		switch ev := ev.(type) {
		case *state.JobsSet:
			cur := &state.Cursor{Group: ev.Group, Committed: ev.Next - 1, LastDelivery: ev.LastDelivery}
			all[cursorKey{ev.Partition, ev.Group}] = cur
		case *state.CursorSet:
			all[cursorKey{ev.Partition, ev.Cursor.Group}] = new(ev.Cursor)
		case *state.CursorGone:
			all[cursorKey{ev.Partition, ev.Group}] = nil
		}
	})
	return all
}

// stepsOfOthers returns the active groups that must skip some released messages, and whether all of them deliver jobs.
// It leaves out one whose position only the disk has. That has had no message of the partition, and may get these.
func (all plannedCursors) stepsOfOthers(p *state.Partition, messages []state.OffsetRange) (steps []Step, areJobs bool) {
	for _, name := range slices.Sorted(maps.Keys(p.Queue.Groups)) {
		g := p.Queue.Groups[name]
		isForOther := func(m state.OffsetRange) bool { return p.Reservations().Within(m.From, m.End)[0].Group != name }
		if !g.Popped || !slices.ContainsFunc(messages, isForOther) {
			continue
		}
		cur, isPlanned := all[cursorKey{p.ID, g.ID}]
		if pos, exact := delivery.PositionOf(nil, g, p); exact && !isPlanned {
			cur = pos.CursorFor(g)
		}
		if !cur.Parallel(p) {
			return nil, false
		}
		if cur != nil {
			steps = append(steps, Step{Group: g, Partition: p, Before: cur})
		}
	}
	return steps, true
}
