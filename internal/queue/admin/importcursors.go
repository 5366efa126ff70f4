package admin

import (
	"fmt"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/job/outcome"
	"queend/internal/queue/delivery"
	"queend/internal/state"
	"queend/internal/store"
)

// cursorPlan marks imported messages as done. A cursor never moves past any other message, and keeps its lease, so
// producers and workers can go on during an import.
type cursorPlan struct {
	svc      *Service
	lookup   *store.IDLookup
	changes  []*cursorChange
	byKey    map[cursorKey]*cursorChange
	reserved map[queend.PartitionID][]state.Reservation // those that the record adds
	unready  bool                                       // the lookup must load first
}

type cursorKey struct {
	partition queend.PartitionID
	group     queend.GroupID
}

// cursorChange is what an import does to one cursor.
type cursorChange struct {
	partition *state.Partition
	group     *state.Group
	before    delivery.Position
	done      []state.DoneRange
}

// of returns the change of a cursor, which is created if it does not exist. The group and the partition may be planned
// ones.
func (c *cursorPlan) of(g *state.Group, p *state.Partition) (change *cursorChange, first bool) {
	key := cursorKey{p.ID, g.ID}
	if known := c.byKey[key]; known != nil {
		return known, false
	}
	change = &cursorChange{partition: p, group: g, before: delivery.Position{Committed: p.Start - 1, Next: p.Start}}
	if !p.Unwritten() || p.Cursors.Find(g.ID) != nil {
		var exact bool
		change.before, exact = delivery.PositionOf(c.lookup, g, p)
		c.unready = c.unready || !exact
	}
	if c.byKey == nil {
		c.byKey = map[cursorKey]*cursorChange{}
	}
	c.byKey[key], c.changes = change, append(c.changes, change)
	return change, true
}

// complete marks the messages [from, end). Those that have been delivered are left to their worker.
func (x *cursorChange) complete(from, end queend.Offset) {
	from = max(from, x.before.Committed+1, x.before.Cursor.InflightOrZero().SpanEnd()+1)
	if from < end {
		x.done = append(x.done, state.DoneRange{First: from, Last: end - 1})
	}
}

// after returns the changed cursor.
func (x *cursorChange) after(now int64) *state.Cursor {
	cur := x.before.CursorFor(x.group).Clone()
	if len(x.done) > 0 {
		if x.before.Cursor == nil {
			cur.LastDelivery = now // it has consumed something, and is not listed as dead
		}
		x.complete(0, x.before.Next) // what has been removed must not leave a gap
		cur.Inflight.Marks = cur.Marks().WithDoneRanges(x.done)
	}
	cur.PassMarks()
	if x.group.Conflation { // it takes the newest message, whatever its marks say
		cur.Inflight.Marks = x.before.Cursor.Marks()
	}
	cur.Normalize()
	return cur
}

// finish adds the cursors to a record, and counts the new ones.
func (c *cursorPlan) finish(rec *state.Record) (created int, err error) {
	for _, x := range c.changes {
		if x.before.Cursor == nil {
			created++
		} else if len(x.done) == 0 {
			continue
		}
		c.noteImported(rec, x)
		if len(x.done) > 0 && x.before.Cursor.Parallel(x.partition) {
			if err := c.finishJobs(rec, x); err != nil {
				return 0, err
			}
			continue
		}
		cur := x.after(rec.Timestamp)
		if len(cur.Marks().DoneFrom(0)) > max(state.MaxDoneRanges, len(x.before.Cursor.Marks().DoneFrom(0))) {
			return 0, mustCatchUp(x.group, x.partition, "has too many pending messages between completed ones")
		}
		rec.Add(&state.CursorSet{Partition: x.partition.ID, Cursor: *cur})
	}
	return created, nil
}

// noteImported keeps the messages that are imported as done from being taken for completed (J2).
func (c *cursorPlan) noteImported(rec *state.Record, x *cursorChange) {
	g := &state.Group{ID: x.group.ID, Name: x.group.Name, Queue: x.partition.Queue}
	for _, r := range new(state.Marks).WithDoneRanges(slices.Clone(x.done)).DoneFrom(0) {
		outcome.For(c.svc.engine, rec, g).AddRange(outcome.Unknown, x.partition.ID, r.First, r.Last+1)
	}
}

// finishJobs adds the change of a cursor that delivers jobs. The pending jobs between its ranges become spans.
func (c *cursorPlan) finishJobs(rec *state.Record, x *cursorChange) error {
	for _, r := range c.reserved[x.partition.ID] { // the edit cannot see them yet, and must put none into a span
		if r.Group != x.group.Name {
			x.complete(r.First, r.Last+1)
		}
	}
	ranges := new(state.Marks).WithDoneRanges(x.done).Done
	edit, untouched := x.before.EditJobs(x.group, x.partition), x.before.Untouched()
	addsSpans := ranges[len(ranges)-1].First > max(untouched, x.before.Next)
	if addsSpans && c.svc.delivery.ShortOfMemory() {
		return mustCatchUp(x.group, x.partition, "has more jobs between completed ones than QUEEN_OPEN_JOBS_MB allows")
	}
	for _, r := range ranges {
		for span := range x.before.Cursor.Jobs().Overlapping(r.First, r.Last+1) {
			if span.Deliveries == 0 {
				edit.Finish(max(span.First, r.First), min(span.Last, r.Last)+1)
			}
		}
		edit.Finish(max(r.First, untouched), r.Last+1)
	}
	if x.before.Cursor == nil {
		edit.NoteDelivery(rec.Timestamp) // as in after
	}
	edit.AddTo(rec)
	return nil
}

func mustCatchUp(g *state.Group, p *state.Partition, why string) error {
	return engine.Refuse(engine.CodeQueueFull, fmt.Sprintf(
		"on partition %q of queue %q, group %q %s; let it catch up, and repeat the import",
		p.Name, p.Queue.Name, g.Name, why))
}

// plannedPartition stands for a partition that a record creates.
func (svc *Service) plannedPartition(q *state.Queue, name string, id queend.PartitionID) *state.Partition {
	first := svc.engine.FirstOffset(q)
	return &state.Partition{
		Queue: q, Name: name, ID: id, Listed: true, First: first, Start: first, End: first, Flushed: first,
	}
}
