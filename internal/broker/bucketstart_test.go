package broker

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"gotest.tools/v3/assert"

	"queend/internal/backup"
	"queend/internal/backup/restore"
	"queend/internal/disk/objstore"
	"queend/internal/engine"
	"queend/test/faultystore"
)

func TestOS36_AnEmptyBrokerIsRefusedBesideAnyTraceOfABackup(t *testing.T) {
	r := newBucketRig(t)
	assert.NilError(t, restore.RefuseBackup(t.Context(), faultystore.New()))
	r.shipped("a")
	for _, lost := range []string{"nothing", "OWNER", "log/", "base/"} {
		for _, key := range r.keys(lost) {
			r.bucket.Remove(key)
		}
		assert.ErrorIs(t, restore.RefuseBackup(t.Context(), r.bucket), restore.ErrHasBackup, lost)
	}
}

func TestOS36_AnEmptyBrokerWaitsForItsBucket(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	r.fail(everyCall)
	pauses := 0
	err := restore.AwaitNoBackup(t.Context(), r.bucket, slog.New(slog.DiscardHandler), func(time.Duration) {
		pauses++
		if pauses == 3 {
			r.fail(nil)
		}
	})
	assert.ErrorIs(t, err, restore.ErrHasBackup)
	assert.Equal(t, pauses, 3)
}

func TestOS32_ABrokerThatHasLostItsBucketSettingDoesNotStart(t *testing.T) {
	r := newBucketRig(t)
	dir, _, err := r.tryRestore(t.Context(), r.shipped("a"))
	r.must(err)
	for _, restored := range []string{dir, r.backedUp(r.b.Backup).dir} {
		r.startWith(restored, nil).reopen()
	}
	r.close()
	r.cfg.Objects = engine.ObjectConfig{}
	_, err = Open(r.cfg)
	assert.ErrorIs(t, err, backup.ErrWrongBucket)
	assert.ErrorContains(t, err, "QUEEN_OBJECT_URL=off")
	r.cfg.Objects.Off = true
	r.open()
	r.pop(1).want("a")
}

func TestOS35_ARestoreOfOneTimelineDoesNotNeedTheOthers(t *testing.T) {
	r := newBucketRig(t)
	m := r.shipped("a")
	trial := r.restored(m).shipped("b").timeline
	r.fail(func(c faultystore.Call) bool { return strings.Contains(c.Key, trial.String()) })
	synctest.Test(t, func(t *testing.T) { // the failed calls are repeated for half a minute
		all, err := restore.SurveyFor(t.Context(), r.bucket, m.timeline)
		assert.NilError(t, err)
		history, err := restore.Choose(all, m.timeline, time.Time{})
		assert.NilError(t, err)
		assert.Assert(t, history.Periods[0].To.Equal(m.time))
		_, err = restore.SurveyFor(t.Context(), r.bucket, trial)
		assert.Assert(t, err != nil)
	})
}

// deniedObjects lists the objects with offloaded messages, but does not serve them.
type deniedObjects struct{ objstore.Store }

func (b deniedObjects) GetRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if strings.Contains(key, "/cold/") {
		return nil, objstore.ErrDenied
	}
	return b.Store.GetRange(ctx, key, offset, length)
}

func TestOS37_ADrillFindsAnObjectThatIsListedButNotServed(t *testing.T) {
	r := newOffloadRig(t)
	r.offloaded("p", "a")
	r.ship()
	for missing, bucket := range []objstore.Store{r.bucket, deniedObjects{r.bucket}} {
		_, res, err := r.tryRestore(t.Context(), r.moment(), func(req *restore.Request) {
			req.Bucket, req.Resume, req.Drill = bucket, true, true
		})
		r.must(err)
		assert.Equal(t, res.Objects.Count, 1)
		assert.Equal(t, res.Objects.Missing, missing)
	}
}
