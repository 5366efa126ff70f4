package engine

import (
	"runtime"

	"queend/internal/state"
)

// defaultPageThreshold is how many packed partitions are worth a data format that older versions cannot open. Without
// it, they take several seconds of each start and of each full checkpoint.
const defaultPageThreshold = 2_000_000

// packAhead is how much earlier partitions are packed while the memory is short. It is less than the shortest
// dormancy, so a partition with steady traffic stays unpacked.
const packAhead = 1500 * state.Millisecond

// Pack does a round of packing dormant partitions.
func (e *Engine) Pack() {
	e.LockedFor(JobPack, func() {
		at := e.Now()
		if e.StrainsMemory(e.State.Partitions.Len() - e.State.Partitions.Packed()) {
			at += packAhead
		}
		e.State.Pack(at, func() { e.Unlocked(runtime.Gosched) })
		if e.State.Partitions.Packed() >= e.PageThreshold {
			e.allowPages()
		}
	})
}

// allowPages lets checkpoints copy packed partitions from now on.
func (e *Engine) allowPages() {
	_, allowed := e.State.Rows.Get(state.PagesRow)
	if allowed || e.State.Held() || !e.Plans() || e.RequireFormat(state.FormatJobs) != nil {
		return
	}
	rec := e.Begin()
	e.State.SetHiddenRow(rec, state.PagesRow, "true")
	e.Commit(rec)
	e.Config.Log.Info("checkpoints now copy dormant partitions", "format", state.FormatJobs)
}
