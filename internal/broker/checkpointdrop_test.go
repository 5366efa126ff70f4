package broker

import (
	"os"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"
)

func TestACheckpointThatCannotBeCompletedReplacesNothing(t *testing.T) {
	for name, spoil := range map[string]func(*rig) (mend func()){
		"the flush fails": func(r *rig) func() { return r.hide(filepath.Join(r.cfg.Dir, "segments")) },
		"it reads back wrong": func(r *rig) func() {
			r.b.Store.OnStep = func(step string) {
				if step == "images" {
					r.must(os.Truncate(r.newest(), 1<<16))
				}
			}
			return func() { r.b.Store.OnStep = nil }
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			for _, id := range []string{"a", "b"} {
				r.checkpointed(true)
				r.push(id)
			}
			dir := filepath.Join(r.cfg.Dir, "checkpoints")
			before, mend := byName(t, dir), spoil(r)
			for range 2 {
				assert.ErrorContains(t, r.b.Store.Checkpointer.Run(true, false), "checkpoint")
				assert.DeepEqual(t, byName(t, dir), before)
			}
			mend()
			kill(t, r.b)
			r.open()
			r.pop(10).want("a b")
		})
	}
}
