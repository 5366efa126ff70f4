package engine

import (
	"queend"
	"queend/internal/core/state"
)

// Discard adds the events that remove the messages before start, consumed or not. A group whose
// whole batch is among them loses its retry count and delay, which would otherwise be charged to the
// messages that follow. It keeps them if it has a live lease, unless endLeases is set.
func Discard(rec *state.Record, p *state.Partition, start queend.Offset, endLeases bool) {
	rec.Add(&state.LogStart{Partition: p.ID, Start: start})
	for cur := range p.Cursors.All() {
		if cur.Inflight != nil && cur.Committed < start-1 && cur.Inflight.SpanEnd() < start && (endLeases || !cur.Leased(rec.Timestamp)) {
			next := state.Cursor{Group: cur.Group, Committed: start - 1, LastDelivery: cur.LastDelivery, Inflight: &state.Inflight{Marks: cur.Marks()}}
			next.Normalize()
			rec.Add(&state.CursorSet{Partition: p.ID, Cursor: next})
		}
	}
}
