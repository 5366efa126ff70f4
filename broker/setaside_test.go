package broker

import (
	"os"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/core/spool"
)

// setAsideAs leaves what a drain does that sets records aside.
func (r *rig) setAsideAs(ids ...spool.FailedID) {
	files := spool.New(filepath.Join(r.cfg.Dir, "spool"), false, nil)
	for _, id := range ids {
		r.must(os.MkdirAll(filepath.Dir(files.FailedPath(id)), 0o700))
		r.must(os.WriteFile(files.FailedPath(id), []byte("damaged"), 0o600))
	}
}

func TestARecordIsNeitherListedNorClearedBeforeTheDrainHasPassedIt(t *testing.T) {
	r := newRig(t)
	r.maintenance(true)
	r.spoolTo("q", "p", "a", "b", "c")
	r.setAsideAs(spool.FailedID{File: 1, At: 70})
	listed, err := r.b.ListSetAside(t.Context(), "", 10)
	assert.Assert(t, err == nil && len(listed) == 0, "%v %v", listed, err)
	_, err = r.b.ClearSetAside(t.Context(), "1-70")
	assert.ErrorContains(t, err, "is not the id of a record")

	r.maintenance(false)
	r.must(r.b.DrainSpool())
	deleted, err := r.b.ClearSetAside(t.Context(), "1-70")
	assert.Assert(t, err == nil && deleted == 1, "%d %v", deleted, err)
}

func TestASpoolFileThatHeldOnlyDamageDoesNotPassItsNumberOn(t *testing.T) {
	r := newRig(t)
	r.setAsideAs(spool.FailedID{File: 1, At: 8})
	r.reopen()
	r.maintenance(true)
	r.spoolTo("q", "p", "a")
	assert.Equal(t, r.newestSpoolFile(), uint64(2))
}
