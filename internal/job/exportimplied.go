package job

import (
	"maps"
	"slices"

	"queend"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// Some ends are in no entry: the completed range of a cursor, and what withoutRecord derives from the start of a group,
// from reservations and from format 6. The importing broker has other cursors and times, so they become ranges.

// exportImplied returns those of the next partitions, and the place after them.
func (r *reader) exportImplied(at place) (records []Record, next place) {
	names := slices.Sorted(maps.Keys(r.queue.Groups))
	walk := r.queue.WalkFrom(at.partition)
	for p := range r.State.Partitions.Views(slices.Values(walk.Next(1 + examinedPerHold/max(len(names), 1)))) {
		for _, name := range names {
			records = append(records, r.impliedEnds(r.queue.Groups[name], p)...)
		}
	}
	if walk.Done() {
		return records, place{source: at.source + 1}
	}
	return records, place{source: at.source, partition: walk.From}
}

func (r *reader) impliedEnds(g *state.Group, p *state.Partition) (records []Record) {
	add := func(kind outcome.Kind, time int64, ranges ...state.OffsetRange) {
		x := Record{Kind: recordKinds[kind], Group: g.Name, Time: time}
		records = append(records, withRanges(x, p, slices.Values(ranges))...)
	}
	if cur := p.Cursors.Find(g.ID); cur != nil { // it counts before any entry
		add(outcome.Completed, r.LastEnd(g)+1, cur.Completed)
	}
	var reserved []state.OffsetRange
	for _, x := range p.Reservations() {
		if x.Group != g.Name {
			reserved = append(reserved, state.OffsetRange{From: x.First, End: x.Last + 1})
		}
	}
	pos, exact := delivery.PositionOf(r.Lookup, g, p)
	if r.Needs(exact) {
		ranges := r.inferredRanges(g, p, min(max(pos.DoneEnd(), pos.Next), p.End))
		add(outcome.Completed, outcome.Implied, ranges[Completed]...)
		add(outcome.Skipped, outcome.Implied, ranges[Skipped]...)
	}
	add(outcome.Skipped, outcome.Implied, reserved...)
	return records
}

// inferredRanges returns the states of the messages before end, for those among them that have no record. Such a state
// depends only on how the time of the push compares with a few others, so one message stands for all up to the next.
func (r *reader) inferredRanges(g *state.Group, p *state.Partition, end queend.Offset) map[State][]state.OffsetRange {
	turns := append(r.Turns(g), g.SeedFor(p), state.Never)
	slices.Sort(turns)
	ranges, from := map[State][]state.OffsetRange{}, p.Start
	for _, turn := range turns {
		if from >= end || turn <= p.Created {
			continue
		}
		until, ready := end, true
		if turn <= p.LastPush {
			until, ready = r.Lookup.FirstAt(p, turn)
		}
		until = min(until, end)
		if first := p.Reservations().Next(g.Name, from); r.Needs(ready) && first < until {
			inferred := r.inferredFrom(g, p, first)
			ranges[inferred] = append(ranges[inferred], state.OffsetRange{From: from, End: until})
		}
		from = max(from, until)
	}
	return ranges
}

// inferredFrom returns the state without a record of a message and of those pushed under the same conditions, or "" if
// they may differ.
func (r *reader) inferredFrom(g *state.Group, p *state.Partition, off queend.Offset) State {
	s := r.subjectOf(outcome.JobAt(p, off, nil))
	if g.Filter != nil && r.IsFromFormat6(s.pushed) {
		return ""
	}
	inferred := r.withoutRecord(g, p, s, false)
	if inferred != Skipped {
		return inferred
	}
	end := r.Ending(g, s.Job, s.pushed)
	if end.Kind == outcome.Unknown { // they were imported, so their pushes are not the first
		return ""
	}
	return inferred
}
