package broker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
)

// A timer without its payload can never fire, so only an operator can make up for it.
func TestVerifyAndRepairNameEachTimerThatHasLostItsPayload(t *testing.T) {
	t.Parallel()
	const name = `timer "lost" of queue "q", due 2023-11-14T22:13:21.`
	segment := func(r *rig) string {
		r.close()
		return filepath.Join(r.cfg.Dir, "segments", "00000000000000000001.seg")
	}
	for how, c := range map[string]struct {
		damage func(*rig)
		report string
	}{
		"damaged run":  {func(r *rig) { flip(r.T, segment(r), 30) }, name},
		"missing file": {func(r *rig) { r.must(os.Remove(segment(r))) }, "segment file"},
		"missing partition": {func(r *rig) {
			e := r.b.Engine
			e.Locked(func() {
				lost, _ := e.State.Timers.Get(state.Key{Tenant: state.DefaultTenant, Space: "q", Name: "lost"})
				rec := e.Begin()
				rec.Add(&state.PartitionGone{ID: lost.Body.Partition})
				e.Commit(rec)
			})
			r.close()
		}, name},
	} {
		t.Run(how, func(t *testing.T) {
			r := newRig(t)
			r.applyTimers(timerOp("lost", state.Second), timerOp("fired", 0))
			r.fireAfter(0)
			r.flushed()
			r.applyTimers(timerOp("kept", 30*state.Day))
			c.damage(r)

			report := ""
			for _, d := range live(verified(t, r.cfg.Dir)) {
				report += d.Text + "\n"
			}
			assert.Assert(t, strings.Contains(report, c.report) && !strings.Contains(report, "kept") && !strings.Contains(report, "fired"), report)
			losses := strings.Join(repaired(t, r.cfg.Dir).Losses, "\n")
			assert.Assert(t, strings.Contains(losses, name) && strings.Count(losses, "timer") == 1, losses)

			r.open()
			assert.Equal(t, r.b.Timers.Stats().Pending, 1)
			assert.Equal(t, string(r.peekTimer("kept").Payload), `"kept"`)
		})
	}
}
