package engine

import (
	"runtime"

	"queend/internal/state"
)

// packAhead is how much earlier partitions are packed while the memory is short. It is less than the shortest
// dormancy, so a partition with steady traffic stays unpacked.
const packAhead = 1500 * state.Millisecond

// Pack does a round of packing dormant partitions.
func (e *Engine) Pack() {
	e.LockedFor(TaskPack, func() {
		at := e.Now()
		if e.Memory.IsStrainedBy(e.State.Partitions.Len() - e.State.Partitions.Packed()) {
			at += packAhead
		}
		e.State.Pack(at, func() { e.Unlocked(runtime.Gosched) })
	})
}
