package engine

import (
	"queend"
	"queend/internal/state"
)

// Discard adds the events that remove the messages before start, consumed or not, and with them their retry counts
// and delays. A live lease stays, because its worker would otherwise be overtaken. With endLeases it ends if its
// whole batch is removed.
func Discard(rec *state.Record, p *state.Partition, start queend.Offset, endLeases bool) {
	discardJobs(rec, p, start, endLeases)
	rec.Add(&state.LogStart{Partition: p.ID, Start: start})
	for cur := range p.Cursors.All() {
		purged := endLeases && cur.Inflight.SpanEnd() < start
		if cur.Leased(rec.Timestamp) && !purged && !cur.HidesOnlyBefore(start) {
			continue
		}
		if next := cur.Within(start); next != cur {
			rec.Add(&state.CursorSet{Partition: p.ID, Cursor: *next})
		}
	}
}

// discardJobs is Discard for open jobs. It comes first, so that only running jobs are ever open before the start.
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
