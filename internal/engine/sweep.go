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

// sweeps holds the unfinished sweeps.
type sweeps struct {
	pending []*sweep // the oldest first; may contain finished ones
	byOwner map[any]*sweep
	// spent is how many partitions were visited while applying the current record. at is the
	// timestamp of the record before it; when that changes, spent starts again at 0.
	spent int
	at    int64
}

// StartSweep starts a sweep for an owner, such as a group, or restarts the one it has. visit gets views
// (state.PartitionTable.Views).
func (e *Engine) StartSweep(owner any, walk state.Walk, visit func(*state.Partition)) {
	all := &e.sweeps
	if s := all.byOwner[owner]; s != nil {
		s.walk = walk
		return
	}
	if all.at != e.State.LastTimestamp {
		all.at, all.spent = e.State.LastTimestamp, 0
	}
	s := &sweep{owner: owner, walk: walk, visit: visit}
	all.spent += e.advance(s, SweepStep-all.spent)
	if !s.done {
		all.byOwner[owner], all.pending = s, append(all.pending, s)
		e.wakeTimerLoop()
	}
}

// StopSweep ends the sweep of an owner, if it has one.
func (e *Engine) StopSweep(owner any) {
	if s := e.sweeps.byOwner[owner]; s != nil {
		s.done = true
		delete(e.sweeps.byOwner, owner)
	}
}

// AnySweep reports whether any sweep is unfinished.
func (e *Engine) AnySweep() bool { return len(e.sweeps.byOwner) > 0 }

// IsSweeping reports whether an owner has an unfinished sweep.
func (e *Engine) IsSweeping(owner any) bool { return e.sweeps.byOwner[owner] != nil }

// ContinueSweep does one step of an owner's sweep, for a request that must wait for its end.
func (e *Engine) ContinueSweep(owner any) {
	if s := e.sweeps.byOwner[owner]; s != nil {
		e.advance(s, SweepStep)
	}
}

// advance visits at most n more partitions, and returns how many it visited.
func (e *Engine) advance(s *sweep, n int) int {
	ids := s.walk.Next(n)
	for p := range e.State.Partitions.Views(slices.Values(ids)) {
		s.visit(p)
	}
	s.done = s.walk.Done()
	if s.done {
		delete(e.sweeps.byOwner, s.owner)
	}
	return len(ids)
}

// advanceSweeps does one step of the oldest sweeps, and reports whether any is left.
func (e *Engine) advanceSweeps() (more bool) {
	all := &e.sweeps
	for left := SweepStep; left > 0 && len(all.pending) > 0; {
		s := all.pending[0]
		if !s.done {
			left -= e.advance(s, left)
		}
		if s.done {
			all.pending[0], all.pending = nil, all.pending[1:]
		}
	}
	return len(all.pending) > 0
}
