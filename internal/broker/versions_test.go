package broker

import (
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/state"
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
		r.later(state.Minute)
		next := start()
		assert.Assert(t, next.nextVersion() > highest, "restore %d", i)
		for range 100 {
			highest = next.nextVersion()
		}
		r.now = next.now
	}
}

func TestK3_VersionsRiseAndStayExactWhateverTheClockSays(t *testing.T) {
	const year = 365 * 24 * state.Hour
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

func TestK3_TwoRestoresOfOneMomentDifferAfterAFastClockWasCorrected(t *testing.T) {
	c := newClockRig(t, 40*state.Day)
	c.restartWith(40 * state.Day)
	c.nextVersion()
	c.set(0)
	c.close()
	moment, highest := c.cfg.Dir, int64(0)
	for range 2 {
		c.cfg.Dir = copyDir(t, moment)
		c.boots++
		c.later(state.Minute)
		c.start()
		version := c.nextVersion()
		assert.Assert(t, version > highest)
		highest = version
		c.close()
	}
}
