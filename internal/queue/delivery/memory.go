package delivery

import (
	"queend/internal/engine"
	"queend/internal/state"
)

// The memory of a backlog grows with its partitions times its groups, and neither factor alone alarms the memory gate.
// The dispatcher therefore reports it (A20).
const (
	// wideBacklog is how many ready partitions make a group worth counting.
	wideBacklog = 128
	// scheduledBytes is about what a scheduler keeps for each.
	scheduledBytes = 300
)

// noteReady follows the addition of a ready partition.
func (d *Dispatcher) noteReady(g *state.Group) {
	if own := Of(g); !own.isWide && CountReady(g) >= wideBacklog {
		own.isWide, d.wide[g] = true, true
	}
}

// BacklogBytes returns what the ready partitions of all groups take, and what their cursors will take. The marks of
// the memory gate leave room for the cursors of one group of each queue, so those are left out.
func (d *Dispatcher) BacklogBytes() (held, owed int64) {
	widest := map[*state.Queue]int64{}
	for g := range d.wide {
		ready := int64(CountReady(g))
		switch {
		case ready < wideBacklog || d.state.Groups[g.ID] != g:
			Of(g).isWide = false
			delete(d.wide, g)
			continue
		case Of(g).scheduled != nil:
			held += ready * scheduledBytes
		default:
			held += ready * engine.ReadyBytes
		}
		owed += min(ready, widest[g.Queue]) * engine.CursorBytes
		widest[g.Queue] = max(widest[g.Queue], ready)
	}
	return held, owed
}
