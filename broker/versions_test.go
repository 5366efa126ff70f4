package broker

import (
	"testing"

	"gotest.tools/v3/assert"
)

func (r *rig) nextVersion() int64 {
	r.Helper()
	return r.kv(putKey("k", "1", 3600))[0].Row.Version
}

func TestK3_NoKindOfRestoreRepeatsAVersion(t *testing.T) {
	r := newBucketRig(t)
	copied, file := copyDir(t, r.cfg.Dir), r.backedUp(r.b.Backup).dir
	early := r.shipped("a")
	highest := r.nextVersion()
	assert.Assert(t, highest < 10, "a new broker counts from 1")
	for i, start := range []func() *bucketRig{
		func() *bucketRig { return r.resumed() },
		func() *bucketRig { return r.restored(early) },
		func() *bucketRig { return r.restored(early) },
		func() *bucketRig { return r.startWith(file, nil) },
		func() *bucketRig { return r.startOn(copied) },
	} {
		r.later(Minute)
		next := start()
		assert.Assert(t, next.nextVersion() > highest, "restore %d", i)
		for range 100 {
			highest = next.nextVersion()
		}
		r.now = next.now
	}
}

func TestK3_VersionsRiseAndStayExactWhateverTheClockSays(t *testing.T) {
	const year = 365 * 24 * Hour
	for _, step := range []int64{0, -30 * year, 400 * year} {
		r := newRig(t)
		r.reopen()
		before := r.nextVersion()
		r.close()
		r.later(step)
		r.open()
		version := r.nextVersion()
		assert.Assert(t, version > before+1<<30 && version < 1<<53, "%d after a step of %d", version, step)
	}
}
