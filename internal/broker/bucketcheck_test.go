package broker

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	is "gotest.tools/v3/assert/cmp"

	"queend"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/test/faultystore"
)

const checkEvery = 15 * 60 * state.Second

// inEveryLoss runs a test for each way in which a lifecycle rule takes an object, and each occasion of a check.
func inEveryLoss(t *testing.T, test func(t *testing.T, lose func(*bucketRig, string), check func(*bucketRig) error)) {
	losses := map[string]func(*bucketRig, string){
		"deleted":  func(r *bucketRig, key string) { r.bucket.Remove(key) },
		"archived": func(r *bucketRig, key string) { r.bucket.Archive(key) },
	}
	checks := map[string]func(*bucketRig) error{
		"running": func(r *bucketRig) error { return r.tryWork(checkEvery) },
		"started": func(r *bucketRig) error {
			r.reopen()
			return r.tryWork(0)
		},
	}
	for lossName, lose := range losses {
		for checkName, check := range checks {
			t.Run(lossName+"/"+checkName, func(t *testing.T) { test(t, lose, check) })
		}
	}
}

func (r *bucketRig) isGreen() bool {
	s, h := r.b.Shipper.Status(), r.b.Telemetry.Health()
	return s.Reaches != 0 && s.Error == "" && !h.Degraded()
}

func TestWhateverARestoreLacksIsUploadedAgainOS39(t *testing.T) {
	for _, folder := range []string{"OWNER", "base/", "file/", "log/"} {
		t.Run(folder, func(t *testing.T) {
			inEveryLoss(t, func(t *testing.T, lose func(*bucketRig, string), check func(*bucketRig) error) {
				r := newBucketRig(t)
				for _, id := range []string{"a", "b", "c"} {
					r.shipped(id)
				}
				keys := r.keys(folder)
				lose(r, keys[max(len(keys)-2, 0)])
				r.must(check(r))
				r.ship()
				assert.Assert(t, r.isGreen(), "%+v", r.b.Shipper.Status())
				assert.Equal(t, r.b.Shipper.Status().GapAt != 0, folder == "log/")
				r.restores(r.shipped("d"))
				_, err := r.bucket.GetRange(t.Context(), r.keys("OWNER")[0], 0, 1)
				r.must(err)
			})
		})
	}
}

func TestABackupThatLacksAPartIsNotGreenUntilItIsMendedOS39(t *testing.T) {
	inEveryLoss(t, func(t *testing.T, lose func(*bucketRig, string), check func(*bucketRig) error) {
		r := newBucketRig(t)
		lose(r, r.keys("file/")[0])
		r.fail(func(c faultystore.Call) bool { return c.Op == faultystore.Put })
		assert.ErrorContains(t, check(r), "injected")
		assert.Equal(t, r.b.Shipper.Status().Reaches, int64(0))
		r.fail(nil)
		r.work(5 * 60 * state.Second)
		assert.Assert(t, r.isGreen())
	})
}

func TestACheckThatFailsStopsNoBaseOS39(t *testing.T) {
	r := newBucketRig(t)
	r.fail(func(c faultystore.Call) bool {
		return c.Op == faultystore.GetRange && strings.HasSuffix(c.Key, "OWNER")
	})
	r.push("a")
	assert.ErrorContains(t, r.tryWork(86400*state.Second), "injected")
	assert.Equal(t, len(r.keys("base/")), 2)
}

func TestAPartThatIsUploadedAgainMendsTheOlderBaseOS39(t *testing.T) {
	r := newBucketRig(t)
	r.pushLarge(1)
	r.work(86400 * state.Second)
	earlier := r.shipped("a")
	keys := r.keys("file/")
	isSegment := func(key string) bool { return bytes.HasPrefix(r.bucket.Object(key), []byte("queenseg")) }
	r.bucket.Remove(keys[slices.IndexFunc(keys, isSegment)])
	r.push("b")
	r.work(checkEvery)
	r.restores(earlier)
}

func TestALostObjectIsReportedBeforeAnybodyReadsItOS39(t *testing.T) {
	inEveryLoss(t, func(t *testing.T, lose func(*bucketRig, string), check func(*bucketRig) error) {
		r := newOffloadRig(t)
		r.offloaded("p", "a")
		key := r.coldKeys()[0]
		data := r.bucket.Object(key)
		lose(r, key)
		r.must(check(r))
		s := r.b.Shipper.Status()
		assert.Assert(t, s.Reaches == 0 && strings.Contains(s.Error, "offloaded messages"), "%+v", s)
		assert.Check(t, is.Contains(s.Error, "QUEEN_OBJECT_RESTORE"))
		assert.Equal(t, r.b.Offloader.Status().LostObjects, 1)
		r.must(r.bucket.Put(t.Context(), key, data))
		r.work(60 * state.Second)
		assert.Assert(t, r.isGreen())
	})
}

func TestABrokerWithOffloadedMessagesStartsWithoutItsOwnerOS32(t *testing.T) {
	r := newOffloadRig(t)
	r.offloaded("p", "a")
	r.bucket.Remove(r.keys("OWNER")[0])
	r.reopen()
	r.work(0)
	r.pop(1).want("a")
	assert.Equal(t, len(r.keys("OWNER")), 1)
}

func TestACheckReadsEachLogObjectAtMostOnceOS39(t *testing.T) {
	r := newBucketRig(t)
	for _, id := range series("a", 20) {
		r.shipped(id)
	}
	reads := 0
	r.bucket.SetHook(func(_ context.Context, c faultystore.Call) faultystore.Fault {
		if c.Op == faultystore.GetRange && strings.Contains(c.Key, "/log/") {
			reads++
		}
		return faultystore.None
	})
	r.work(checkEvery)
	assert.Equal(t, reads, 0)
	r.reopen()
	r.work(0)
	assert.Assert(t, reads >= 20)
	reads = 0
	r.work(checkEvery)
	assert.Equal(t, reads, 0)
}

func restoresItself(c *engine.Config) { c.Objects.RestoreIfEmpty = true }

func TestABrokerWhoseRestoreWouldBeRefusedIsNotGreenUntilItTakesOverOS39(t *testing.T) {
	for name, fork := range map[string]func(old, next *bucketRig){
		"the old broker writes": func(old, _ *bucketRig) { old.shipped("late") },
		"a second restore":      func(old, _ *bucketRig) { old.restored(old.moment()).shipped("other") },
		"no origin": func(_, next *bucketRig) {
			next.forgetOrigin()
			next.reopen()
		},
	} {
		t.Run(name, func(t *testing.T) {
			old := newBucketRig(t, restoresItself)
			old.shipped("a")
			r := old.resumed()
			r.work(state.Second)
			assert.Assert(t, r.isGreen())
			_, err := r.b.Shipper.NewTimeline(t.Context())
			assert.ErrorContains(t, err, "no fork")

			fork(old, r)
			r.work(checkEvery)
			r.wantFork()
			assert.Assert(t, !r.isGreen())
			assert.Assert(t, is.Contains(r.b.Shipper.Status().Error, "new-timeline"))
			r.restores(r.shipped("the uploads go on"))

			_, err = r.b.Shipper.NewTimeline(t.Context())
			r.must(err)
			r.work(state.Second)
			assert.Assert(t, r.isGreen(), "%+v", r.b.Shipper.Status())
			assert.DeepEqual(t, r.resumed().messages(), r.messages())
		})
	}
}

func TestABrokerThatHasBeenReplacedIsNotGreenOS39(t *testing.T) {
	r := newBucketRig(t, restoresItself)
	next := r.resumed().shipped("a")
	r.work(checkEvery)
	assert.Assert(t, is.Contains(r.b.Shipper.Status().Error, next.timeline.String()))
}

func TestANewTimelineAfterAForkOfACopyIsTheOneToRestoreOS35(t *testing.T) {
	r := newBucketRig(t, restoresItself)
	r.close()
	dir := copyDir(t, r.cfg.Dir)
	r.open()
	r.startOn(dir).shipped("of the copy")
	r.push("a")
	assert.ErrorContains(t, r.tryWork(state.Minute), "new-timeline")
	_, err := r.b.Shipper.NewTimeline(t.Context())
	r.must(err)
	r.work(state.Second)
	assert.Assert(t, r.isGreen(), "%+v", r.b.Shipper.Status())
	r.wantNewest(r.moment())
}

func TestACheckMakesOneRequestForATimelineThatHasEndedOS39(t *testing.T) {
	old := newBucketRig(t, restoresItself)
	ended := old.shipped("a").timeline.String()
	r := old.resumed()
	r.work(state.Second)
	var calls atomic.Int64
	r.bucket.SetHook(func(_ context.Context, c faultystore.Call) faultystore.Fault {
		if strings.HasPrefix(c.Key, ended) {
			calls.Add(1)
		}
		return faultystore.None
	})
	r.push("b")
	r.work(checkEvery)
	assert.Equal(t, calls.Load(), int64(1))
}

func TestTheLagOutlastsARestartOS34(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	r.pass(1000 * state.Second) // the backup is complete, so this does not count
	r.fail(everyCall)
	r.push("b")
	r.pass(100 * state.Second)
	r.reopen()
	assert.ErrorContains(t, r.tryWork(0), "injected")
	assert.Equal(t, (r.b.Shipper.Status().Lag+state.Second/2)/state.Second, int64(100))
}

// A new member of a cluster has no hint either. One that claimed too much would later report a loss.
func TestAMissingHintIsNotReplacedByAGuessOS39(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	shipped := r.b.Engine.Shipped()
	r.fail(everyCall)
	r.push("b")
	r.close()
	r.must(os.Remove(filepath.Join(r.cfg.Dir, "SHIPPED")))
	r.open()
	assert.ErrorContains(t, r.tryWork(0), "injected")
	hint, err := r.b.Store.Dir().Shipped()
	r.must(err)
	assert.Assert(t, hint.LSN <= shipped, "%d records are said to be shipped, but only %d are", hint.LSN, shipped)
}

func TestTheDowntimeAfterACleanStopIsNoLagOS34(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	r.close()
	r.now += 1000 * state.Second
	r.fail(everyCall)
	r.open()
	assert.ErrorContains(t, r.tryWork(0), "injected")
	assert.Assert(t, r.b.Shipper.Status().Lag < state.Second)
}

func TestAStopUploadsTheFirstBaseOS8(t *testing.T) {
	t.Parallel()
	r := &bucketRig{bucket: faultystore.New()}
	r.rig = newRig(t, func(c *engine.Config) { c.Objects.Store, c.Objects.URL = r.bucket, "test://" })
	r.push("a")
	r.flushed()
	r.close()
	assert.Assert(t, is.Contains(strings.Join(r.bucket.Keys(), " "), "/base/"))
	dir, _, err := restoreFrom(t, r.bucket, queend.ID{}, time.Time{})
	r.must(err)
	r.startOn(dir).pop(1).want("a")
}
