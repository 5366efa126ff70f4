package delivery

import (
	"queend"
	"queend/internal/state"
	"queend/internal/store"
)

// Position is how far a group has come on a partition. Deliveries, limits, retention and every lag
// that the broker shows are derived from it, so that they cannot disagree. Its methods in this file answer for both
// kinds of delivery.
type Position struct {
	Cursor    *state.Cursor // nil if the position is implied by the group's start time
	Committed queend.Offset // the last offset that is done, by the stored or implied cursor
	// Next is the first retained message after Committed that is neither reserved for another group nor
	// marked as done. A claim begins there. It may lie past the end of the partition (X13).
	Next queend.Offset
}

// PositionOf returns the position of a group on a partition. The caller holds the lock.
//
// If the group has no cursor and starts within a run, only the disk has the answer. The read is then
// noted in lookup, which may be nil, and the result assumes that the group gets all of that run.
func PositionOf(lookup *store.IDLookup, g *state.Group, p *state.Partition) (pos Position, exact bool) {
	if cur := p.Cursors.Find(g.ID); cur != nil {
		pos.Cursor, pos.Committed, exact = cur, cur.Committed, true
	} else {
		pos.Committed, exact = impliedOffset(lookup, g, p)
	}
	pos.Next = pos.Committed + 1
	if t := pos.Cursor.Jobs(); t != nil {
		pos.Next = t.Next
		if span := t.FirstFrom(p.Start); span != nil {
			pos.Next = span.First
		}
	}
	pos.Next = p.Reservations().Next(g.Name, max(pos.Next, p.Start))
	for marks := pos.Cursor.Marks(); marks != nil && marks.IsDone(pos.Next); {
		pos.Next = p.Reservations().Next(g.Name, marks.Next(pos.Next))
	}
	return pos, exact
}

// Untouched returns the offset after the jobs that are open or done. Without open jobs it follows Committed.
func (pos Position) Untouched() queend.Offset {
	if t := pos.Cursor.Jobs(); t != nil {
		return t.Next
	}
	return pos.Committed + 1
}

// NextUntouched returns the first pending message after the open jobs. Without any, that is Next.
func (pos Position) NextUntouched(g *state.Group, p *state.Partition) queend.Offset {
	return p.Reservations().Next(g.Name, max(pos.Next, pos.Untouched()))
}

// IsDone reports whether the group will not get a message again.
func (pos Position) IsDone(off queend.Offset) bool {
	if pos.Cursor.Jobs() != nil {
		return pos.Cursor.IsDone(off)
	}
	return off < pos.Next || pos.Cursor.Marks().IsDone(off)
}

// DoneRanges returns the messages after Next that are done. Jobs come in pages: from an offset on, and as far as the
// most spans reach. more is where the next page begins, or 0 after the last.
func (pos Position) DoneRanges(from queend.Offset, most int) (done []state.DoneRange, more queend.Offset) {
	jobs := pos.Cursor.Jobs()
	if jobs == nil {
		return pos.Cursor.Marks().DoneFrom(pos.Next), 0
	}
	from = max(from, pos.Next)
	for span := range jobs.Overlapping(from, jobs.Next) {
		if from < span.First {
			done = append(done, state.DoneRange{First: from, Last: span.First - 1})
		}
		from = span.Last + 1
		most--
		if most == 0 {
			return done, from
		}
	}
	if from < jobs.Next {
		done = append(done, state.DoneRange{First: from, Last: jobs.Next - 1})
	}
	return done, 0
}

// DoneEnd returns an offset from which on no message is done.
func (pos Position) DoneEnd() queend.Offset {
	if done := pos.Cursor.Marks().DoneFrom(0); len(done) > 0 {
		return done[len(done)-1].Last + 1
	}
	return pos.Untouched()
}

// NextPending returns the first range of consecutive messages from an offset on that the group has yet to complete. It
// is empty if there is none. Open jobs come one span at a time.
func (pos Position) NextPending(g *state.Group, p *state.Partition, from queend.Offset) (first, end queend.Offset) {
	from = max(from, pos.Next)
	if span := pos.Cursor.Jobs().FirstFrom(from); span != nil {
		return max(span.First, from), span.Last + 1
	}
	marks, reserved := pos.Cursor.Marks(), p.Reservations()
	first = reserved.Next(g.Name, max(from, pos.Untouched()))
	for marks.IsDone(first) {
		first = reserved.Next(g.Name, marks.Next(first))
	}
	end = reserved.Until(g.Name, first, max(first, p.End))
	if done := marks.DoneFrom(first); len(done) > 0 {
		end = min(end, done[0].First)
	}
	return first, end
}

// IsPending reports whether the group has yet to complete a retained message.
func (pos Position) IsPending(g *state.Group, p *state.Partition, off queend.Offset) bool {
	first, end := pos.NextPending(g, p, off)
	return first == off && off < end
}

// Standing returns what the group knows of a message that is not done.
func (pos Position) Standing(p *state.Partition, off queend.Offset) state.JobState {
	return pos.Cursor.Standing(off, off == pos.Next, &p.Queue.Options)
}

// CursorFor returns the stored cursor of the group, or else the implied one.
func (pos Position) CursorFor(g *state.Group) *state.Cursor {
	if pos.Cursor != nil {
		return pos.Cursor
	}
	return &state.Cursor{Group: g.ID, Committed: pos.Committed}
}

// EditJobs begins a change of a cursor that delivers jobs.
func (pos Position) EditJobs(g *state.Group, p *state.Partition) *state.JobEdit {
	return state.EditJobs(p, g, pos.CursorFor(g))
}

// impliedOffset returns the committed offset of a group that has no cursor on a partition: the
// offset before the first message at or after the group's start time (R40, R41).
func impliedOffset(lookup *store.IDLookup, g *state.Group, p *state.Partition) (committed queend.Offset, exact bool) {
	committed, exact = store.ImpliedOffset(g, p, nil)
	if exact {
		return committed, true
	}
	if hint, seen := Of(g).Hints[p.ID]; seen && hint.Seed == g.SeedFor(p) {
		return hint.Committed, true
	}
	committed, exact = store.ImpliedOffset(g, p, lookup)
	if exact {
		return committed, true
	}
	runs := p.Stored()
	run := runs.Get(max(runs.SinceTime(g.SeedFor(p)), runs.At(p.Start)))
	return run.First - 1, run.First == run.Last
}

// Lag returns how many messages the group has yet to complete.
func (pos Position) Lag(g *state.Group, p *state.Partition) int64 {
	return pos.Count(g, p, pos.Next, p.End)
}

// Count counts the retained messages in [from, end) that are for the group and not marked as done.
func (pos Position) Count(g *state.Group, p *state.Partition, from, end queend.Offset) int64 {
	if t := pos.Cursor.Jobs(); t != nil {
		return t.Count(max(from, p.Start), end) + p.CountFor(g.Name, max(from, t.Next), end)
	}
	n := p.CountFor(g.Name, from, end)
	for _, done := range pos.Cursor.Marks().DoneFrom(from) {
		n -= p.CountFor(g.Name, max(done.First, from), min(done.Last+1, end))
	}
	return n
}

// Leased returns how many of those messages a live lease covers.
func (pos Position) Leased(g *state.Group, p *state.Partition, now int64) int64 {
	if pos.Cursor.Jobs() != nil {
		return pos.CountJobs(g, p, now).Running
	}
	if !pos.Cursor.Leased(now) {
		return 0
	}
	return pos.Count(g, p, pos.Next, pos.Cursor.Inflight.BatchEnd+1)
}

// Tried counts the pending messages that have been delivered. Of an ordered cursor, it counts only its last batch, or
// else its first message.
func (pos Position) Tried(g *state.Group, p *state.Partition) int64 {
	if pos.Cursor.Jobs() != nil {
		return min(indexOf(p, g).usage.open, pos.Lag(g, p))
	}
	n := pos.Count(g, p, pos.Next, pos.Cursor.InflightOrZero().SpanEnd()+1)
	if n == 0 && pos.Next < p.End && pos.Standing(p, pos.Next).Deliveries > 0 {
		return 1
	}
	return n
}

// Deliverable estimates how many of the messages before end the pops could claim from a ready partition.
func (pos Position) Deliverable(g *state.Group, p *state.Partition, end queend.Offset) int64 {
	if pos.Cursor.Parallel(p) {
		return max(pos.MostDeliverable(g, p)-int64(p.End-end), 0)
	}
	return int64(max(end-pos.Next, 0))
}

// WaitsSince returns since when a pending message has waited for a worker, or state.Never if none does. It may be too
// early, and is an estimate until the lookup has loaded.
func (pos Position) WaitsSince(
	lookup *store.IDLookup, g *state.Group, p *state.Partition, now int64,
) (since int64, exact bool) {
	switch lag := pos.Lag(g, p); {
	case lag == 0, pos.Cursor.Leased(now) && pos.Leased(g, p, now) >= lag:
		return state.Never, true
	case pos.Cursor.Jobs() == nil:
		since, _ = p.TimestampBounds(pos.Next)
		return since, true
	}
	_, since, exact = pos.LongestWaiting(lookup, g, p)
	return since, exact
}

// Redelivers reports whether the next message was delivered before. windowBuffer never holds such
// a message back.
func (pos Position) Redelivers() bool {
	f := pos.Cursor.InflightOrZero()
	return f.Attempts != 0 && pos.Next <= f.AttemptEnd
}

// Slowest returns the lowest Next of a partition's active groups (R45). Without one, no message has
// been consumed, and it returns the first retained offset. lookup and exact are as for PositionOf.
func Slowest(lookup *store.IDLookup, p *state.Partition) (next queend.Offset, exact bool) {
	next, exact = p.End, true
	active := false
	for g := range p.Queue.ActiveGroups {
		pos, known := PositionOf(lookup, g, p)
		next, exact, active = min(next, pos.Next), exact && known, true
	}
	if !active {
		return p.Start, true
	}
	return next, exact
}

// Pending counts the messages before end that some active group has yet to complete, given the
// result of Slowest. Without an active group that is all of them. The lookup, which may be nil,
// should be the one that Slowest had.
func Pending(lookup *store.IDLookup, p *state.Partition, slowest, end queend.Offset) int64 {
	n := int64(max(end-slowest, 0))
	if len(p.Reservations()) == 0 || !p.Queue.HasActiveGroup() {
		return n
	}
	for _, r := range p.Reservations().Within(slowest, end) {
		first, after := max(r.First, slowest), min(r.Last+1, end)
		done := after // nobody waits for what is reserved for a deleted group
		if g := p.Queue.Groups[r.Group]; g != nil && g.Popped {
			pos, _ := PositionOf(lookup, g, p)
			done = min(done, pos.Next)
			if pos.Cursor.Jobs() != nil {
				done = after - queend.Offset(pos.Count(g, p, first, after))
			}
		}
		n -= int64(max(done-first, 0))
	}
	return n
}
