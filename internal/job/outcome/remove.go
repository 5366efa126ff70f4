package outcome

import (
	"cmp"
	"slices"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/delivery"
	"queend/internal/state"
)

// Cause is why messages are removed. It is the error of the jobs that are skipped by that.
type Cause string

// The causes of a removal.
const (
	ByPurge     Cause = "removed by a purge"
	ByRetention Cause = "removed by retention"
	ByOverflow  Cause = "removed to make room"
)

// Remove adds the events that remove the messages before start, consumed or not, and with them their retry counts and
// delays. A live lease stays, because its worker would otherwise be overtaken. A purge ends it if its whole batch is
// removed.
func Remove(e *engine.Engine, rec *state.Record, p *state.Partition, start queend.Offset, cause Cause) {
	if p.Listed && !p.Queue.IsInternal() && start > p.Start {
		skipPending(e, rec, p, start, cause)
	}
	endLeases := cause == ByPurge
	discardJobs(rec, p, start, endLeases)
	rec.Add(&state.LogStart{Partition: p.ID, Start: start})
	for cur := range p.Cursors.All() {
		purged := endLeases && cur.Inflight.SpanEnd() < start
		if cur.Leased(rec.Timestamp) && !purged && !cur.HidesOnlyBefore(start) {
			continue
		}
		if next := cur.Within(start); next != cur {
			rec.AddCursor(p.ID, next)
		}
	}
}

// skipPending records the ends of the removed messages that a group has not passed. A stream that is only read by
// offset has no jobs to account for when its retention ends.
func skipPending(e *engine.Engine, rec *state.Record, p *state.Partition, start queend.Offset, cause Cause) {
	var steps []*Step
	for g := range p.Queue.ActiveGroups {
		if pos, _ := delivery.PositionOf(nil, g, p); pos.Next < start { // an estimate adds those before its start
			steps = append(steps, &Step{Group: g, Before: pos.CursorFor(g)})
		}
	}
	mayHaveJobs := cause == ByPurge || p.Queue.Options.Parallel
	if mayHaveJobs && !p.Queue.HasActiveGroup() {
		steps = append(steps, &Step{Group: AllGroups(p.Queue), Before: &state.Cursor{Committed: p.Start - 1}})
	}
	slices.SortFunc(steps, func(a, b *Step) int { return cmp.Compare(a.Group.ID, b.Group.ID) })
	for _, s := range steps {
		s.Partition, s.Kind, s.cause = p, Skipped, string(cause)
		f := newFinisher(For(e, rec, s.Group), s)
		f.passPending(p.Start, start)
		f.flush()
	}
}

// discardJobs is Remove for open jobs. It comes first, so that only running jobs are ever open before the start.
func discardJobs(rec *state.Record, p *state.Partition, start queend.Offset, endLeases bool) {
	from := p.Start
	if endLeases {
		from = 0
	}
	running := func(span *state.JobSpan) bool { return !endLeases && !span.Received && span.Leased(rec.Timestamp) }
	for cur := range p.Cursors.All() {
		state.DiscardJobs(rec, p, cur, from, start, running)
	}
}
