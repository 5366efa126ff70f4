package engine

import (
	"slices"

	"queend/internal/state"
)

// sweep visits the partitions of a queue after a change that may affect all of them, such
// as a new group or new options. A small sweep ends within the record that starts it. A
// large one continues in short holds of the lock, driven by the timer loop.
type sweep struct {
	owner any
	walk  state.Walk
	visit func(*state.Partition)
	done  bool
}

// SweepStep is how many partitions all sweeps together visit in one hold of the lock.
const SweepStep = 8192

// Sweeps holds the unfinished sweeps.
type Sweeps struct {
	engine *Engine

	pending []*sweep // the oldest first; may contain finished ones
	byOwner map[any]*sweep
	// spent is how many partitions were visited while applying the current record. at is the
	// timestamp of the record before it; when that changes, spent starts again at 0.
	spent int
	at    int64
}

// Start starts a sweep for an owner, such as a group, or restarts the one it has. visit gets views
// (state.PartitionTable.Views).
func (all *Sweeps) Start(owner any, walk state.Walk, visit func(*state.Partition)) {
	if s := all.byOwner[owner]; s != nil {
		s.walk = walk
		return
	}
	if all.at != all.engine.State.LastTimestamp {
		all.at, all.spent = all.engine.State.LastTimestamp, 0
	}
	s := &sweep{owner: owner, walk: walk, visit: visit}
	all.spent += all.advance(s, SweepStep-all.spent)
	if !s.done {
		all.byOwner[owner], all.pending = s, append(all.pending, s)
		all.engine.Wheel.wake()
	}
}

// Stop ends the sweep of an owner, if it has one.
func (all *Sweeps) Stop(owner any) {
	if s := all.byOwner[owner]; s != nil {
		s.done = true
		delete(all.byOwner, owner)
	}
}

// Any reports whether any sweep is unfinished.
func (all *Sweeps) Any() bool { return len(all.byOwner) > 0 }

// Has reports whether an owner has an unfinished sweep.
func (all *Sweeps) Has(owner any) bool { return all.byOwner[owner] != nil }

// Continue does one step of an owner's sweep, for a request that must wait for its end.
func (all *Sweeps) Continue(owner any) {
	if s := all.byOwner[owner]; s != nil {
		all.advance(s, SweepStep)
	}
}

// advance visits at most n more partitions, and returns how many it visited.
func (all *Sweeps) advance(s *sweep, n int) int {
	ids := s.walk.Next(n)
	for p := range all.engine.State.Partitions.Views(slices.Values(ids)) {
		s.visit(p)
	}
	s.done = s.walk.Done()
	if s.done {
		delete(all.byOwner, s.owner)
	}
	return len(ids)
}

// advanceAll does one step of the oldest sweeps, and reports whether any is left.
func (all *Sweeps) advanceAll() (more bool) {
	for left := SweepStep; left > 0 && len(all.pending) > 0; {
		s := all.pending[0]
		if !s.done {
			left -= all.advance(s, left)
		}
		if s.done {
			all.pending[0], all.pending = nil, all.pending[1:]
		}
	}
	return len(all.pending) > 0
}
