package engine

import (
	"runtime"

	"queend/internal/core/state"
)

// defaultPageThreshold is how many packed partitions are worth a data format that older versions cannot open. Without it,
// they take several seconds of each start and of each full checkpoint.
const defaultPageThreshold = 2_000_000

// Pack does a round of packing dormant partitions.
func (e *Engine) Pack() {
	e.LockedFor(JobPack, func() {
		e.State.Pack(e.Now(), func() { e.Unlocked(runtime.Gosched) })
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
