package broker

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/backup/restore"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/test/faultystore"
)

func TestOfTwoCopiesOneStopsAndDestroysNothing(t *testing.T) {
	for name, diverge := range map[string]func(copied *bucketRig){
		"idle":   func(*bucketRig) {},
		"behind": func(copied *bucketRig) { copied.push("x") },
		"ahead": func(copied *bucketRig) {
			for _, id := range series("x", 20) {
				copied.push(id)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBucketRig(t)
			r.shipped("a")
			copied := r.startOn(copyDir(t, r.cfg.Dir))
			copied.ship() // both have found the end of the log
			r.push("b")
			r.push("c")
			m := r.shipped("d")
			before := r.bucket.Clone()

			diverge(copied)
			_ = copied.tryWork(30 * state.Day) //nolint:errcheck // either job may find the fork
			assert.Assert(t, copied.b.Shipper.Status().Forked && copied.b.Shipper.Status().Reaches == 0)
			copied.checkpointed(true)
			copied.checkpointed(true)
			copied.reopen()
			assert.ErrorContains(t, copied.tryWork(30*state.Day), "new-timeline")
			assert.DeepEqual(t, r.bucket.Keys(), before.Keys())

			_, err := r.b.Shipper.NewTimeline(t.Context())
			r.wantCode(err, engine.CodeConflict)
			s, err := copied.b.Shipper.NewTimeline(t.Context())
			assert.Assert(t, err == nil && !s.Forked && s.Error == "" && s.Timeline != m.timeline, "%+v, %v", s, err)
			copied.work(0)
			copied.restores(copied.shipped("y"))
			r.restores(m)
			_, _, err = restoreFrom(t, r.bucket, queend.ID{}, time.Time{})
			assert.ErrorIs(t, err, restore.ErrAmbiguous)
		})
	}
}

func TestANewTimelineIsUploadedEvenIfItsCallerHasGone(t *testing.T) {
	r := newBucketRig(t)
	old := copyDir(t, r.cfg.Dir)
	r.shipped("a")
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	// A turn keeps the record from becoming durable, unless the committer has not yet gone back to sleep.
	for range 10 {
		copied := r.startOn(copyDir(t, old))
		assert.ErrorContains(t, copied.tryWork(state.Second), "new-timeline")
		copied.b.Engine.Log.BeginCommitBatch()
		_, err := copied.b.Shipper.NewTimeline(gone)
		r.must(copied.b.Engine.Log.EndTurn())
		if err != nil {
			assert.ErrorIs(t, err, engine.ErrDeadline)
			copied.work(0)
			copied.restores(copied.shipped("b"))
			return
		}
	}
	t.Fatal("the record was always durable before its caller stopped waiting")
}

func TestANewTimelineForgetsTheFailedBaseOfTheOldOne(t *testing.T) {
	r := newBucketRig(t)
	copied := r.startOn(copyDir(t, r.cfg.Dir))
	copied.ship()
	r.fail(func(c faultystore.Call) bool { return strings.Contains(c.Key, "/base/") })
	assert.ErrorIs(t, copied.tryWork(state.Hour), faultystore.ErrInjected)
	r.fail(nil)
	r.shipped("a")
	copied.push("x")
	assert.ErrorContains(t, copied.tryWork(state.Minute), "new-timeline")
	assert.Assert(t, copied.b.Engine.Tasks.Failing(engine.TaskBackupBase))
	s, err := copied.b.Shipper.NewTimeline(t.Context())
	r.must(err)
	assert.Equal(t, s.Error, "")
}

func TestAForkThatOnlyTheDeletionsFindDegradesTheBroker(t *testing.T) {
	r := newBucketRig(t)
	r.work(state.Day)
	r.work(state.Day)
	copied := r.startOn(copyDir(t, r.cfg.Dir))
	copied.ship()
	r.shipped("a")
	copied.must(copied.b.Shipper.Finish(t.Context()))
	copied.later(state.Hour)
	copied.must(copied.b.Shipper.BaseIfDue())
	assert.Assert(t, copied.b.Shipper.Status().Forked)
	assert.ErrorContains(t, copied.tryWork(state.Second), "new-timeline")
	health := copied.b.Telemetry.Health()
	assert.Assert(t, health.Degraded())
}

func TestAnOldCopyFindsTheForkBehindADamagedObject(t *testing.T) {
	r := newBucketRig(t)
	old := copyDir(t, r.cfg.Dir)
	r.shipped("a")
	r.shipped("b")
	r.bucket.Damage(slices.Max(r.keys("log/")))
	assert.ErrorContains(t, r.startOn(old).tryWork(state.Second), "new-timeline")
}

func TestATimelineCountsFromItsRecordAndNotFromItsFirstUpload(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	copied := r.startOn(copyDir(t, r.cfg.Dir))
	r.shipped("b")
	assert.ErrorContains(t, copied.tryWork(state.Minute), "new-timeline")
	_, err := copied.b.Shipper.NewTimeline(t.Context())
	r.must(err)
	between := time.UnixMicro(copied.now + state.Minute)
	copied.work(state.Hour)
	_, _, err = restoreFrom(t, r.bucket, queend.ID{}, between)
	assert.ErrorIs(t, err, restore.ErrAmbiguous)
}

func TestARestoreOrARepairBeginsANewTimeline(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	r.flushed()
	m := r.shipped("b")
	fromFile := &folder{dir: t.TempDir()}
	r.must(r.b.Backup(t.Context(), fromFile))
	old := r.keys("")
	r.close()
	flip(t, filepath.Join(r.cfg.Dir, "segments", "00000000000000000001.seg"), 30)
	repaired(t, r.cfg.Dir)
	timelines := map[queend.ID]bool{m.timeline: true}
	for _, other := range []*bucketRig{r.restores(m), r.startOn(fromFile.dir), r.startOn(r.cfg.Dir)} {
		other.work(state.Second)
		other.restores(other.shipped("c"))
		other.work(30 * state.Day)
		timelines[other.b.Shipper.Status().Timeline] = true
	}
	assert.Equal(t, len(timelines), 4)
	assert.Assert(t, !slices.ContainsFunc(old, func(key string) bool { return r.bucket.Object(key) == nil }))
}
