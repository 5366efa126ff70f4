package delivery

import (
	"queend"
	"queend/internal/state"
)

// Move is the last time that a cursor moved without completing its batch. The attempts and the lease in
// a cursor belong to the batch, so they alone cannot tell a partition that is stuck from one whose
// worker gets through a few messages each time. The zero value stands for no such move.
type Move struct {
	At int64
	// Unfailed is how many earlier deliveries of the batch did not fail. They do not count against
	// the message at which the cursor stopped.
	Unfailed int64
}

// moveWorthNoting is how old the lease of a first delivery must be for a move to be recorded. Most
// acks come sooner, and then cost nothing here.
const moveWorthNoting = 10 * state.Second

// noteMove updates the Move of a partition after cur has replaced old. Either may be nil.
func noteMove(g *Group, p queend.PartitionID, old, cur *state.Cursor, now int64) {
	if old == nil || old.Inflight == nil || cur == nil || cur.Inflight == nil || cur.Inflight.Attempts < old.Inflight.Attempts {
		delete(g.Moves, p) // another batch begins
		return
	}
	was, is := old.Inflight, cur.Inflight
	if cur.Committed > old.Committed && (is.Attempts > 1 || cur.HasLease() && now-is.Claimed >= moveWorthNoting) {
		g.setMove(p, Move{now, is.Attempts - 1 - min(was.Retry, is.Retry)})
	}
}

// restoreMove notes a move that a cursor still shows after a restart: one within its last delivery.
func restoreMove(g *Group, p queend.PartitionID, cur *state.Cursor, now int64) {
	if f := cur.Inflight; f != nil && f.Attempts > 0 && cur.Committed >= f.AttemptStart {
		g.setMove(p, Move{now, f.Attempts - 1 - f.Retry})
	}
}

func (g *Group) setMove(p queend.PartitionID, m Move) {
	if g.Moves == nil {
		g.Moves = map[queend.PartitionID]Move{}
	}
	m.Unfailed = max(m.Unfailed, 0)
	g.Moves[p] = m
}
