package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"gotest.tools/v3/assert"
)

// withKeptFiles returns a member with a file in quarantine and one replica that was set aside.
func withKeptFiles(t *testing.T) (d MemberDir, quarantined, aside string) {
	d = MemberDir{t.TempDir()}
	quarantined, aside = filepath.Join(d.Path, "quarantine",
		"x"), MemberDir{filepath.Join(d.Path, "replaced-1")}.replica(1)
	for _, dir := range []string{d.replica(1), quarantined, aside} {
		assert.NilError(t, os.MkdirAll(dir, 0o700))
	}
	return d, quarantined, aside
}

func TestFilesThatWereKeptAfterAnErasureStayUntilTheNext(t *testing.T) {
	d, quarantined, aside := withKeptFiles(t)
	for _, dir := range []string{d.Path, aside} {
		assert.NilError(t, WriteScrubbed(dir, Scrubbed{Through: 5, At: 6}))
	}
	deleted, err := d.RemoveErased(d.replica(1), 5)
	assert.Assert(t, err == nil && len(deleted) == 0, "%v, %v", deleted, err)
	deleted, err = d.RemoveErased(d.replica(1), 7)
	assert.NilError(t, err)
	assert.DeepEqual(t, deleted, []string{quarantined, filepath.Join(d.Path, "replaced-1")})
	for _, path := range deleted {
		_, err := os.Stat(path)
		assert.ErrorIs(t, err, os.ErrNotExist)
	}
}

func TestAFailedReadDeletesNothingThatWasSetAside(t *testing.T) {
	d, _, aside := withKeptFiles(t)
	assert.NilError(t, os.Mkdir(filepath.Join(aside, "SCRUBBED"), 0o700)) // it can be opened but not read
	_, err := d.RemoveErased(d.replica(1), 5)
	assert.ErrorContains(t, err, "SCRUBBED")
	_, err = os.Stat(aside)
	assert.NilError(t, err)
}
