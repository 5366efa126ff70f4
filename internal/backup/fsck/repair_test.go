package fsck

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/disk/datadir"
	"queend/internal/platform"
)

func TestARepairThatDoesNotFitChangesNothing(t *testing.T) {
	r := &Repair{dir: &datadir.Dir{Path: t.TempDir()}, Bytes: 1 << 60}
	r.step("copy", func() error {
		t.Error("a step was run")
		return nil
	})
	assert.ErrorIs(t, r.execute(platform.CheckSpace), platform.ErrNoSpace)
}
