package broker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	is "gotest.tools/v3/assert/cmp"
	"gotest.tools/v3/golden"
	"gotest.tools/v3/poll"

	"queend"
	"queend/internal/base/objstore"
	"queend/internal/core/engine"
	"queend/internal/service/restore"
	"queend/test/faultystore"
)

func formatSettings(c *Config) {
	c.EncryptionKey, c.TraceRetentionSeconds, c.HistoryDays = bytes.Repeat([]byte{7}, 32), 30*24*3600, 90
}

// populateBucket stores every kind of data, before and after a base, and returns moments on the way.
func (r *bucketRig) populateBucket() (moments []moment) {
	r.populate(func(stage string) {
		for _, more := range []func(string){r.populateFormat2, r.populateFormat5, r.populateFormat4} {
			moments = append(moments, r.moment())
			more(stage)
		}
		if r.b.shipper.Finish(r.Context()); stage == "delta" { // the clock has been set back
			r.must(r.b.shipper.BaseIfDue())
		}
	})
	r.b.shipper.Finish(r.Context())
	return append(moments, r.moment())
}

func TestEveryKindOfDataIsRestored(t *testing.T) {
	r := newBucketRig(t, formatSettings)
	moments := r.populateBucket()
	last := moments[len(moments)-1]
	dir, res, err := restoreFrom(t, r.bucket, queend.ID{}, time.Time{})
	r.must(err)
	assert.Assert(t, res.AtEnd && res.LSN == last.lsn && res.Digest == last.digest, "%+v", res)
	assert.DeepEqual(t, restorable(r.startOn(dir).inventory()), last.inventory)
}

// bucketSample is a bucket as this version writes it. Later versions must restore it.
const bucketSample = "testdata/buckets/1"

func TestAKeptBucketIsRestored(t *testing.T) {
	r := newBucketRig(t, formatSettings)
	archive, contents := filepath.Join(bucketSample, "bucket.tar.gz"), filepath.Join(bucketSample, "contents.txt")
	if _, err := os.Stat(bucketSample); errors.Is(err, os.ErrNotExist) && golden.FlagUpdate() {
		moments, dir := r.populateBucket(), t.TempDir()
		for _, key := range r.bucket.Keys() {
			r.must(objstore.NewDir(dir).Put(t.Context(), key, r.bucket.Object(key)))
		}
		r.must(os.MkdirAll(bucketSample, 0o755))
		pack(t, archive, dir)
		r.must(os.WriteFile(contents, []byte(strings.Join(moments[len(moments)-1].inventory, "\n")+"\n"), 0o644))
	}
	dir, _, err := restoreFrom(t, objstore.NewDir(unpack(t, archive)), queend.ID{}, time.Time{})
	r.must(err)
	want, err := os.ReadFile(contents)
	r.must(err)
	missing, surplus := compareInventories(strings.Split(strings.TrimSpace(string(want)), "\n"), restorable(r.startOn(dir).inventory()))
	assert.Assert(t, len(missing)+len(surplus) == 0, "missing %q, surplus %q", missing, surplus)
}

func TestRandomMomentsAreRestoredAcrossFaultsAndRestarts(t *testing.T) {
	r := newBucketRig(t, func(c *Config) { c.TailBytes, c.CheckpointBytes, c.SealAgeSeconds = 8<<10, 4<<10, 60 })
	r.settings("q", "retentionEnabled=true", "completedRetentionSeconds=600", "dedupWindowSeconds=60")
	random, faults := rand.New(rand.NewPCG(5, 5)), rand.New(rand.NewPCG(6, 6))
	r.bucket.SetHook(func(_ context.Context, c faultystore.Call) faultystore.Fault {
		if faults.IntN(20) > 0 || c.Op == faultystore.GetRange {
			return faultystore.None
		}
		return []faultystore.Fault{faultystore.FailBefore, faultystore.FailAfter, faultystore.CutBody}[faults.IntN(3)]
	})
	var moments []moment
	for step := range 300 {
		r.pushTo("q", fmt.Sprint("p", random.IntN(5)), series(fmt.Sprint(step, "-"), 1+random.IntN(20))...)
		switch random.IntN(40) {
		case 0:
			r.reopen()
		case 1:
			r.later(12 * Hour)
		case 2, 3, 4, 5:
			r.consumeAll()
		case 6, 7:
			moments = append(moments, r.moment())
		}
		if err := r.tryWork(random.Int64N(20 * Second)); !errors.Is(err, faultystore.ErrInjected) {
			r.must(err)
		}
	}
	r.fail(nil)
	r.work(Hour)
	assert.Assert(t, len(r.keys("base/")) > 2 && len(moments) > 9)
	assert.Equal(t, r.b.BucketStatus().GapAt, int64(0))
	for _, m := range moments {
		r.restores(m).close()
	}
}

func TestALongReplayFlushesAndLosesNothing(t *testing.T) {
	r := newBucketRig(t)
	first := r.keys("log/")
	r.pushLarge(5)
	r.must(r.b.shipper.ShipIfDue())
	assert.DeepEqual(t, r.keys("log/"), first) // the interval has not passed
	r.pushLarge(35)
	r.must(r.b.shipper.ShipIfDue())
	assert.Equal(t, len(r.keys("log/")), len(first)+3)
	dir, _, err := restoreFrom(t, r.bucket, queend.ID{}, time.Time{})
	r.must(err)
	assert.Equal(t, len(byName(t, filepath.Join(dir, "segments"))), 2)
	assert.Equal(t, r.startOn(dir).part("p").End, queend.Offset(40))
}

// pushLarge pushes messages of one MiB.
func (r *bucketRig) pushLarge(n int) {
	for range n {
		r.pushItems([]PushItem{{Queue: "q", Partition: "p", Payload: fmt.Appendf(nil, "%q", strings.Repeat("x", 1<<20))}})
	}
	settled(r.T, r.b)
}

func TestAnIdleBrokerUploadsNothing(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	r.work(Day)
	r.work(Day)
	r.ship()
	before := r.bucket.Keys()
	r.work(Day)
	r.reopen()
	r.work(Day)
	assert.DeepEqual(t, r.bucket.Keys(), before)
	s := r.b.BucketStatus()
	assert.Assert(t, s.Reaches == r.now && s.Lag == 0 && s.BaseAt != 0 && s.GapAt == 0, "%+v", s)
}

func TestAShipmentSyncsTheLogWithoutBeginningAGeneration(t *testing.T) {
	r := newBucketRig(t) // its commits are not synced
	before := r.b.engine.Log.Stats().Generations
	for _, id := range series("m", 5) {
		assert.Equal(t, r.shipped(id).lsn, r.b.engine.Log.Stats().Synced)
	}
	assert.Equal(t, r.b.engine.Log.Stats().Generations, before)
}

func TestACleanStopShipsTheLastRecords(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	m := r.moment()
	r.close()
	r.restores(m)
}

func TestTheLogOutlastsAnOutageWithCheckpointsAndARestart(t *testing.T) {
	r := newBucketRig(t)
	r.fail(everyCall)
	reached := r.b.BucketStatus().Reaches
	r.push("a")
	m := r.moment()
	for i := range 6 {
		assert.ErrorIs(t, r.tryWork(Minute), faultystore.ErrInjected)
		r.push(fmt.Sprint(i))
		r.checkpointed(true)
	}
	health, s := r.b.Health(), r.b.BucketStatus()
	assert.Assert(t, health.Degraded() && strings.Contains(s.Error, "injected"))
	assert.Assert(t, s.Reaches == reached && s.Lag > 6*Minute-Second, "%+v", s)
	r.reopen()
	held := r.b.engine.Log.Stats().DiskBytes
	r.fail(nil)
	r.ship()
	r.work(Second)
	health = r.b.Health()
	assert.Assert(t, !health.Degraded() && r.b.BucketStatus().GapAt == 0)
	assert.Assert(t, r.b.engine.Log.Stats().DiskBytes < held/2)
	r.restores(m)
}

func TestNoLogIsKeptForABucketThatHasNeverWorked(t *testing.T) {
	t.Parallel()
	r := &bucketRig{bucket: faultystore.New()}
	r.fail(everyCall)
	r.rig = newRig(t, func(c *Config) { c.Objects.Store, c.StatDisk = r.bucket, emptyDisk })
	r.pushLarge(2)
	r.checkpointed(true)
	r.checkpointed(true)
	assert.Assert(t, r.b.engine.Log.Stats().DiskBytes < 1<<20)
}

func TestAFullDiskDropsTheUnshippedLogAndANewBaseFollows(t *testing.T) {
	r := newBucketRig(t)
	before := r.shipped("a")
	r.fail(everyCall)
	r.pushLarge(33)
	lost := r.moment().time
	r.deleteQueue("q")
	r.checkpointed(true)
	r.checkpointed(true)
	assert.Assert(t, r.b.engine.Log.Stats().DiskBytes > 33<<20)
	r.full.Store(true)
	assert.ErrorIs(t, r.tryWork(Minute), faultystore.ErrInjected)
	assert.Assert(t, r.b.engine.Log.Stats().DiskBytes < 1<<20)
	r.full.Store(false)

	r.fail(func(c faultystore.Call) bool { return c.Op == faultystore.Put })
	assert.ErrorIs(t, r.tryWork(Minute), faultystore.ErrInjected)
	s := r.b.BucketStatus()
	assert.Assert(t, s.GapAt != 0 && s.Reaches == 0, "%+v", s)
	r.reachesOnly(time.Time{}, "gap", before)

	r.fail(nil)
	r.reopen()
	r.ship()
	assert.Assert(t, r.b.BucketStatus().Reaches != 0)
	r.restores(r.shipped("b"))
	r.reachesOnly(lost, "gap", before)
}

func TestAMoveToAnotherBucketIsNoGap(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	r.work(Minute)
	r.shipped("b")
	r.work(Minute)
	r.work(Minute) // the idle broker drops its log
	r.bucket = faultystore.New()
	r.cfg.Objects.Store = r.bucket
	r.reopen()
	r.ship()
	assert.Equal(t, r.b.BucketStatus().GapAt, int64(0))
	r.restores(r.shipped("c"))
}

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
			_ = copied.tryWork(30 * Day) //nolint:errcheck // either job may find the fork
			assert.Assert(t, copied.b.BucketStatus().Forked && copied.b.BucketStatus().Reaches == 0)
			copied.checkpointed(true)
			copied.checkpointed(true)
			copied.reopen()
			assert.ErrorContains(t, copied.tryWork(30*Day), "new-timeline")
			assert.DeepEqual(t, r.bucket.Keys(), before.Keys())

			_, err := r.b.NewTimeline(t.Context())
			r.wantCode(err, CodeConflict)
			s, err := copied.b.NewTimeline(t.Context())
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
		assert.ErrorContains(t, copied.tryWork(Second), "new-timeline")
		copied.b.engine.Log.BeginTurn()
		_, err := copied.b.NewTimeline(gone)
		r.must(copied.b.engine.Log.EndTurn())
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
	assert.ErrorIs(t, copied.tryWork(Hour), faultystore.ErrInjected)
	r.fail(nil)
	r.shipped("a")
	copied.push("x")
	assert.ErrorContains(t, copied.tryWork(Minute), "new-timeline")
	assert.Assert(t, copied.b.engine.Jobs.Failing(engine.JobBackupBase))
	s, err := copied.b.NewTimeline(t.Context())
	r.must(err)
	assert.Equal(t, s.Error, "")
}

func TestAForkThatOnlyTheDeletionsFindDegradesTheBroker(t *testing.T) {
	r := newBucketRig(t)
	r.work(Day)
	r.work(Day)
	copied := r.startOn(copyDir(t, r.cfg.Dir))
	copied.ship()
	r.shipped("a")
	copied.b.shipper.Finish(t.Context())
	copied.later(Hour)
	copied.must(copied.b.shipper.BaseIfDue())
	assert.Assert(t, copied.b.BucketStatus().Forked)
	assert.ErrorContains(t, copied.tryWork(Second), "new-timeline")
	health := copied.b.Health()
	assert.Assert(t, health.Degraded())
}

func TestAnOldCopyFindsTheForkBehindADamagedObject(t *testing.T) {
	r := newBucketRig(t)
	old := copyDir(t, r.cfg.Dir)
	r.shipped("a")
	r.shipped("b")
	r.bucket.Damage(slices.Max(r.keys("log/")))
	assert.ErrorContains(t, r.startOn(old).tryWork(Second), "new-timeline")
}

func TestABucketThatWasEmptiedGetsABaseWithinAnHour(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	for _, key := range r.bucket.Keys() {
		r.bucket.Remove(key)
	}
	r.work(Hour)
	r.restores(r.shipped("b"))
}

func TestATimelineCountsFromItsRecordAndNotFromItsFirstUpload(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	copied := r.startOn(copyDir(t, r.cfg.Dir))
	r.shipped("b")
	assert.ErrorContains(t, copied.tryWork(Minute), "new-timeline")
	_, err := copied.b.NewTimeline(t.Context())
	r.must(err)
	between := time.UnixMicro(copied.now + Minute)
	copied.work(Hour)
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
		other.work(Second)
		other.restores(other.shipped("c"))
		other.work(30 * Day)
		timelines[other.b.BucketStatus().Timeline] = true
	}
	assert.Equal(t, len(timelines), 4)
	assert.Assert(t, !slices.ContainsFunc(old, func(key string) bool { return r.bucket.Object(key) == nil }))
}

func TestARestoredBrokerHoldsRetentionAndTimers(t *testing.T) {
	r := newBucketRig(t)
	r.settings("q", "maxWaitTimeSeconds=3600")
	r.applyTimers(TimerOp{Queue: "q", Key: "k", TxnID: []byte("t"), Payload: []byte("1"), Delay: Hour})
	restored := r.restores(r.shipped("a"))
	restored.reopen()
	restored.work(Day)
	health := restored.b.Health()
	assert.Assert(t, health.Held && health.Degraded() && restored.peekTimer("k") != nil)
	restored.popAs("reader", 9).want("a")

	status, err := restored.b.ReleaseHold(t.Context())
	assert.Assert(t, err == nil && !status.Held)
	restored.work(Second)
	restored.pop(9).want("t")
}

func TestTheBucketKeepsTheWindowAndNothingElse(t *testing.T) {
	r := newBucketRig(t, func(c *Config) { c.Objects.BackupDays = 2 })
	r.settings("q", "maxWaitTimeSeconds=100000")
	var moments []moment
	var counts []int
	for day := range 12 {
		moments = append(moments, r.shipped(fmt.Sprint(day)))
		r.work(Day)
		counts = append(counts, len(r.bucket.Keys()))
	}
	assert.Assert(t, slices.Max(counts[9:]) <= slices.Max(counts[:9]), counts)
	assert.Equal(t, len(r.keys("base/")), 4)
	for _, m := range moments[9:] { // the window, and a day for a restore to finish
		r.restores(m)
	}
	_, _, err := restoreFrom(t, r.bucket, queend.ID{}, moments[6].time)
	assert.ErrorContains(t, err, "does not reach back")

	r.push("last")
	for range 3 {
		r.work(30 * Day)
	}
	r.ship()
	assert.Equal(t, len(r.keys("base/")), 1)
	r.restores(r.moment())
}

func TestABaseUploadsEachFileOnce(t *testing.T) {
	r := newBucketRig(t)
	r.push("m")
	uploads, interrupted := map[string]int{}, false
	r.fail(func(c faultystore.Call) bool {
		if _, sum, _ := strings.Cut(filepath.Base(c.Key), "-"); c.Op == faultystore.Put {
			uploads[sum]++
		}
		return c.Op == faultystore.Create && strings.Contains(c.Key, "/base/") && !interrupted
	})
	assert.ErrorIs(t, r.tryWork(Day), faultystore.ErrInjected)
	interrupted = true
	r.work(Minute)
	for _, id := range []string{"a", "b"} {
		r.push(id)
		r.work(Day)
		r.reopen()
	}
	assert.Equal(t, len(r.keys("base/")), 4)
	for sum, n := range uploads {
		assert.Equal(t, n, 1, sum)
	}

	r.fail(nil)
	for _, key := range r.keys("file/") { // as a lifecycle rule would
		r.bucket.Remove(key)
	}
	r.push("c")
	r.work(Day)
	r.restores(r.moment())
}

func TestABaseLetsGoOfRetiredFilesOnAFullDisk(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	r.flushed()
	r.push("b")
	r.flushed()
	r.fail(func(c faultystore.Call) bool {
		if c.Op == faultystore.Put && !r.full.Swap(true) {
			r.deleteQueue("q")
			r.must(r.b.store.MergeIfDue())
			r.b.engine.CheckDisk()
		}
		return false
	})
	r.later(Day)
	r.must(r.b.shipper.ShipIfDue())
	assert.ErrorContains(t, r.b.shipper.BaseIfDue(), "disk is nearly full")
	assert.Equal(t, r.b.store.Files.Pinned(), 0)
	r.work(Minute) // the disk is still full, but this base keeps nothing from being deleted
	assert.Equal(t, len(r.keys("base/")), 2)
}

func TestADamagedSegmentFileDoesNotEnterABase(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	r.flushed()
	m := r.shipped("b")
	flip(t, filepath.Join(r.cfg.Dir, "segments", "00000000000000000001.seg"), 30)
	parts := r.keys("file/")
	for i := range 3 {
		r.push(fmt.Sprint(i))
		assert.ErrorContains(t, r.tryWork(30*Day), "segments/00000000000000000001.seg")
	}
	assert.DeepEqual(t, r.keys("file/"), parts)
	r.restores(m)
}

func TestADamagedCheckpointDoesNotEnterABase(t *testing.T) {
	r := newBucketRig(t, func(c *Config) { c.CheckpointBytes = 64 << 10 }) // so that deltas are written
	for _, part := range series("p", 200) {
		r.pushTo("q", part, "a")
	}
	r.flushed()
	r.checkpointed(true)
	flip(t, r.newest(), 100)
	for _, key := range r.keys("file/") { // the restore cannot fall back to the first base
		r.bucket.Remove(key)
	}
	r.later(Day)
	r.must(cmp.Or(r.b.shipper.ShipIfDue(), r.b.shipper.BaseIfDue()))
	r.restores(r.moment())
}

func TestATimelineWithoutABaseIsNotPassedOverSilently(t *testing.T) {
	r := newBucketRig(t)
	m := r.shipped("a")
	restored := r.restores(m)
	restored.shipped("b") // which makes no base
	_, _, err := restoreFrom(t, r.bucket, queend.ID{}, time.Time{})
	assert.ErrorIs(t, err, restore.ErrAmbiguous)
	_, _, err = restoreFrom(t, r.bucket, restored.b.BucketStatus().Timeline, time.Time{})
	assert.ErrorContains(t, err, "first base is not complete")
	_, _, err = restoreFrom(t, r.bucket, queend.ID{}, m.time)
	assert.NilError(t, err)

	restored.later(Minute)
	beforeBase := restored.shipped("c")
	restored.later(Minute)
	restored.shipped("d")
	restored.work(0)
	_, _, err = restoreFrom(t, r.bucket, queend.ID{}, beforeBase.time)
	assert.ErrorIs(t, err, restore.ErrAmbiguous)
	_, _, err = restoreFrom(t, r.bucket, beforeBase.timeline, beforeBase.time)
	assert.ErrorContains(t, err, "does not reach back")
}

func TestARestoreNamesTheLastMomentBeforeADamagedObject(t *testing.T) {
	for cause, spoil := range map[string]func(*faultystore.Store, string){"checksum": (*faultystore.Store).Damage, "missing": (*faultystore.Store).Remove} {
		t.Run(cause, func(t *testing.T) {
			r := newBucketRig(t)
			before := r.shipped("a")
			r.shipped("b")
			logs := r.keys("log/")
			after := r.shipped("c")
			spoil(r.bucket, logs[len(logs)-1])
			r.reachesOnly(after.time, cause, before)
			r.work(Day)
			r.restores(r.moment())
		})
	}
}

func TestARestoreMissesTheLogBeforeALaterBase(t *testing.T) {
	r := newBucketRig(t)
	before, kept := r.shipped("a"), len(r.keys("log/"))
	lost := r.shipped("b")
	r.push("c")
	r.work(Day)
	for _, key := range r.keys("log/")[kept:] {
		r.bucket.Remove(key)
	}
	r.reachesOnly(lost.time, "missing", before)
}

func TestADamagedLastObjectBeginsANewPeriod(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	r.reopen()
	r.bucket.Damage(slices.Max(r.keys("log/")))
	r.ship()
	assert.Assert(t, r.b.BucketStatus().GapAt != 0)
	r.restores(r.shipped("b"))
}

func TestARestorePassesOverADamagedBase(t *testing.T) {
	for _, folder := range []string{"file/", "base/"} {
		t.Run(folder, func(t *testing.T) {
			r := newBucketRig(t)
			r.push("a")
			r.work(Day)
			m := r.shipped("b")
			r.bucket.Damage(slices.Max(r.keys(folder)))
			r.restores(m)
			for _, key := range r.keys(folder) {
				r.bucket.Set(key, nil)
			}
			_, _, err := restoreFrom(t, r.bucket, m.timeline, m.time)
			assert.ErrorType(t, err, new(restore.Unreachable))
		})
	}
}

func TestARestoreRepeatsReadsThatFail(t *testing.T) {
	r := newBucketRig(t)
	m := r.shipped("a")
	all, err := restore.Survey(t.Context(), r.bucket)
	r.must(err)
	for _, fault := range []faultystore.Fault{faultystore.CutBody, faultystore.FlipBit} {
		var seen sync.Map
		r.bucket.SetHook(func(_ context.Context, c faultystore.Call) faultystore.Fault {
			if _, again := seen.LoadOrStore(c, nil); again {
				return faultystore.None
			}
			return fault
		})
		res, err := restore.Run(t.Context(), restore.Request{Bucket: r.bucket, History: &all[0], Dir: t.TempDir()})
		assert.Assert(t, err == nil && res.Digest == m.digest, err)
	}
}

func TestARestoreFindsTheTimesAfterAWrongClockWasCorrected(t *testing.T) {
	var wrongBy int64
	r := newBucketRig(t, func(c *Config) {
		now := c.Now
		c.Wall = func() int64 { return now() + wrongBy }
	})
	before := r.shipped("a")
	for _, wrongBy = range []int64{365 * Day, 0} {
		r.work(Second)
		r.push(fmt.Sprint(wrongBy))
		r.ship()
	}
	after := r.shipped("b")
	r.shipped("c")
	for _, m := range []moment{before, after} {
		_, res, err := restoreFrom(t, r.bucket, m.timeline, m.time)
		assert.Assert(t, err == nil && res.Digest == m.digest, err)
	}
}

func TestAStartWithAFastClockMakesNothingExpire(t *testing.T) {
	var wrongBy int64
	r := newBucketRig(t, func(c *Config) {
		now := c.Now
		c.Now = func() int64 { return now() + wrongBy }
		c.Wall = c.Now
	})
	m := r.shipped("a")
	r.work(Day)
	r.fail(everyCall) // as S3 does for a client with a wrong clock
	for _, next := range []int64{365 * Day, 0} {
		r.close()
		wrongBy = next
		r.open()
		r.push(fmt.Sprint(wrongBy))
	}
	r.fail(nil)
	r.ship()
	r.work(2 * Hour)
	r.restores(m)
}

func TestNoRequestAndNoStopWaitsForABucketThatHangs(t *testing.T) {
	t.Parallel()
	bucket, hanging := faultystore.New(), make(chan struct{}, 9)
	bucket.SetHook(func(ctx context.Context, c faultystore.Call) faultystore.Fault {
		if c.Op != faultystore.Put && !strings.HasSuffix(c.Key, "/log/") || len(bucket.Keys()) < 2 {
			return faultystore.None
		}
		hanging <- struct{}{}
		<-ctx.Done()
		return faultystore.FailBefore
	})
	r := newRig(t, func(c *Config) { c.Manual, c.Objects.Store = false, bucket })
	<-hanging
	r.push("a", "b")
	r.pop(2).want("a b").ack("b=completed")
	r.checkpointed(true)
	r.must(r.b.Backup(t.Context(), &folder{dir: t.TempDir()}))
	assert.Assert(t, r.b.BucketStatus().Ships)
	r.close()
}

// overwriting is a server that ignores the condition of a write.
type overwriting struct{ *faultystore.Store }

func (s overwriting) Create(ctx context.Context, key string, data []byte) error {
	return s.Put(ctx, key, data)
}

func TestNothingIsUploadedToAServerThatOverwritesKeys(t *testing.T) {
	t.Parallel()
	bucket := faultystore.New()
	r := newRig(t, func(c *Config) { c.Manual, c.Objects.Store = false, overwriting{bucket} })
	poll.WaitOn(t, func(poll.LogT) poll.Result {
		return poll.Compare(is.Contains(r.b.BucketStatus().Error, "conditional"))
	})
	r.close()
	assert.Assert(t, !slices.ContainsFunc(bucket.Keys(), func(key string) bool { return !strings.HasPrefix(key, "probe/") }))
	assert.Assert(t, len(bucket.Keys()) <= 1)
}
