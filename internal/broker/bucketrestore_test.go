package broker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/backup/restore"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/internal/timer"
	"queend/test/faultystore"
	"queend/test/harness"
)

func TestRandomMomentsAreRestoredAcrossFaultsAndRestarts(t *testing.T) {
	harness.SkipUnderRace(t)
	skipIfShort(t)
	r := newBucketRig(t, func(c *engine.Config) { c.TailBytes, c.CheckpointBytes, c.SealAgeSeconds = 8<<10, 4<<10, 60 })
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
			r.later(12 * state.Hour)
		case 2, 3, 4, 5:
			r.consumeAll()
		case 6, 7:
			moments = append(moments, r.moment())
		}
		if err := r.tryWork(random.Int64N(20 * state.Second)); !errors.Is(err, faultystore.ErrInjected) {
			r.must(err)
		}
	}
	r.fail(nil)
	r.work(state.Hour)
	assert.Assert(t, len(r.keys("base/")) > 2 && len(moments) > 9)
	assert.Equal(t, r.b.Shipper.Status().GapAt, int64(0))
	for _, m := range moments {
		r.restores(m).close()
	}
}

func TestALongReplayFlushesAndLosesNothing(t *testing.T) {
	r := newBucketRig(t)
	first := r.keys("log/")
	r.pushLarge(5)
	r.must(r.b.Shipper.ShipIfDue())
	assert.DeepEqual(t, r.keys("log/"), first) // the interval has not passed
	r.pushLarge(35)
	r.must(r.b.Shipper.ShipIfDue())
	assert.Equal(t, len(r.keys("log/")), len(first)+3)
	dir, _, err := restoreFrom(t, r.bucket, queend.ID{}, time.Time{})
	r.must(err)
	assert.Equal(t, len(byName(t, filepath.Join(dir, "segments"))), 2)
	assert.Equal(t, r.startOn(dir).part("p").End, queend.Offset(40))
}

func TestARestoredBrokerHoldsRetentionAndTimers(t *testing.T) {
	r := newBucketRig(t)
	r.settings("q", "maxWaitTimeSeconds=3600")
	r.applyTimers(timer.Op{Queue: "q", Key: "k", TxnID: []byte("t"), Payload: []byte("1"), Delay: state.Hour})
	restored := r.restores(r.shipped("a"))
	restored.reopen()
	restored.work(state.Day)
	health := restored.b.Telemetry.Health()
	assert.Assert(t, health.Held && health.Degraded() && restored.peekTimer("k") != nil)
	restored.popAs("reader", 9).want("a")

	status, err := restored.b.ReleaseHold(t.Context())
	assert.Assert(t, err == nil && !status.Held)
	restored.work(state.Second)
	restored.pop(9).want("t")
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
			r.work(state.Day)
			r.restores(r.moment())
		})
	}
}

func TestARestoreMissesTheLogBeforeALaterBase(t *testing.T) {
	r := newBucketRig(t)
	before, kept := r.shipped("a"), len(r.keys("log/"))
	lost := r.shipped("b")
	r.push("c")
	r.work(state.Day)
	for _, key := range r.keys("log/")[kept:] {
		r.bucket.Remove(key)
	}
	r.reachesOnly(lost.time, "missing", before)
}

func TestARestorePassesOverADamagedBase(t *testing.T) {
	for _, folder := range []string{"file/", "base/"} {
		t.Run(folder, func(t *testing.T) {
			r := newBucketRig(t)
			r.push("a")
			r.work(state.Day)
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
		res, err := restore.Run(t.Context(), restore.Request{Bucket: r.bucket, History: &all[0], Dir: t.TempDir(), Now: time.Now})
		assert.Assert(t, err == nil && res.Digest == m.digest, err)
	}
}

func TestARestoreFindsTheTimesAfterAWrongClockWasCorrected(t *testing.T) {
	var wrongBy int64
	r := newBucketRig(t, func(c *engine.Config) {
		now := c.Now
		c.Wall = func() int64 { return now() + wrongBy }
	})
	before := r.shipped("a")
	for _, wrongBy = range []int64{365 * state.Day, 0} {
		r.work(state.Second)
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
