package broker

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"gotest.tools/v3/assert"

	"queend/internal/backup/timeline"
	"queend/internal/engine"
	"queend/internal/state"
	"queend/test/faultystore"
)

// missingFrom returns those of some keys that a bucket does not have.
func missingFrom(bucket *faultystore.Store, keys []string) []string {
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return bucket.Object(key) != nil })
}

// frozen returns a closed copy of the broker and of its bucket.
func (r *bucketRig) frozen() *bucketRig {
	settled(r.T, r.b)
	return &bucketRig{rig: r.copied(r.T), bucket: r.bucket.Clone(), full: r.full}
}

// thawed starts a copy of a frozen broker.
func (r *bucketRig) thawed() *bucketRig {
	return r.startWith(copyDir(r.T, r.cfg.Dir), r.bucket.Clone())
}

// beforeCleanup gives the broker an object of its own, purges everything, and runs until that object is deleted. It
// returns a frozen broker from the day before, and checks that the moments of the window can be restored on each day.
func (r *bucketRig) beforeCleanup() (before *bucketRig) {
	r.options(func(o *state.Options) { o.OffloadAfterSeconds = 60 })
	r.offloaded("p", "own")
	keys := r.objectKeys()
	moments := []moment{r.shipped("last")}
	r.purge(nil)
	for day := 0; r.bucket.Object(keys[len(keys)-1]) != nil; day++ {
		assert.Assert(r, day < 10, "the object is never deleted")
		before = r.frozen()
		r.days(1)
		_, restored, err := restoreFrom(r.T, r.bucket.Clone(), moments[day].timeline, moments[day].time)
		r.must(err)
		assert.Equal(r, restored.Digest, moments[day].digest)
		r.wantLogOfOldestBase()
		r.must(r.b.Shipper.Finish(r.Context()))
		moments = append(moments, r.moment())
	}
	return before
}

func (r *bucketRig) wantLogOfOldestBase() {
	own := timeline.Timeline{Store: r.bucket, ID: r.b.Shipper.Status().Timeline}
	numbers, err := own.Bases(r.Context())
	r.must(err)
	oldest, err := own.ReadBase(r.Context(), numbers[0])
	r.must(err)
	r.must(own.Logs(r.Context(), timeline.FirstKey, func(first timeline.LogEntry) bool {
		assert.Check(r, first.Key <= oldest.Log, "the log begins at %d, after %d", first.Key, oldest.Log)
		return false
	}))
}

// dayWithFault does the work of the next day, in which the nth call of the bucket has a fault. It returns that call, or
// nil if there were fewer.
func (r *bucketRig) dayWithFault(n int64, fault faultystore.Fault) (failed *faultystore.Call) {
	var calls atomic.Int64
	r.faultOn(func(c faultystore.Call) bool {
		hit := calls.Add(1) == n
		if hit {
			failed = &c
		}
		return hit
	}, fault)
	r.options(func(*state.Options) {})
	err := r.tryWork(state.Day)
	r.fail(nil)
	switch {
	case failed == nil:
		r.must(err)
	case fault != faultystore.FailAfter: // the broker may find out that such a write has succeeded
		assert.ErrorIs(r, err, faultystore.ErrInjected, "call %d: %v", n, failed)
	}
	return failed
}

// failEachCall repeats the next day of a frozen broker with a fault in each call. Without faults, that day deletes the
// expired keys.
func (r *bucketRig) failEachCall(fault faultystore.Fault, expired []string) {
	isBase := func(key string) bool { return strings.Contains(key, "/base/") }
	isExpired := func(key string) bool { return slices.Contains(expired, key) }
	for n := int64(1); ; n++ {
		try := r.thawed()
		failed := try.dayWithFault(n, fault)
		gone := missingFrom(try.bucket, r.bucket.Keys())
		baseIsLeft := slices.ContainsFunc(keysWith(try.bucket, "/base/"), isExpired)
		for _, key := range gone {
			assert.Assert(r, isExpired(key), "after %v failed, %s is deleted", failed, key)
			assert.Assert(r, isBase(key) || !baseIsLeft, "after %v failed, %s is deleted before its base", failed, key)
		}
		try.work(state.Minute)
		gone = missingFrom(try.bucket, r.bucket.Keys())
		assert.Assert(r, slices.Equal(gone, expired), "after %v failed, %v of %v are gone", failed, gone, expired)
		try.close()
		if failed == nil {
			return
		}
	}
}

// loseForkInstead lets a copy take over the timeline of a frozen broker, which must then delete nothing.
func (r *bucketRig) loseForkInstead() {
	loser := r.thawed()
	loser.work(0)
	settled(r.T, loser.b)
	loser.startOn(copyDir(r.T, loser.cfg.Dir)).shipped("of the winner")
	for range 2 {
		err := loser.tryWork(state.Day)
		gone := missingFrom(loser.bucket, r.bucket.Keys())
		assert.Assert(r, len(gone) == 0, "the loser has deleted %v, and reports %v", gone, err)
	}
}

func TestOS31_NoFailedCallMakesACleanupDeleteWhatACopyOrABaseNeeds(t *testing.T) {
	for _, cleaner := range []string{"original", "heir"} {
		t.Run(cleaner, func(t *testing.T) {
			r := newOffloadRig(t, func(c *engine.Config) { c.Objects.BackupDays = 1 })
			r.offloaded("p", "shared")
			shared := r.objectKeys()
			other := r.startOn(r.backedUp(r.b.BackupLocal).dir)
			other.work(state.Second)
			r.work(state.Hour)
			if cleaner == "heir" {
				r, other = other, r
			}
			before := r.beforeCleanup()
			assert.DeepEqual(t, missingFrom(r.bucket, shared), []string{})
			other.pop(1).want("shared")

			expired := missingFrom(r.bucket, before.bucket.Keys())
			for _, folder := range []string{"/base/", "/file/", "/log/", "/cold/"} {
				assert.Assert(t, strings.Contains(strings.Join(expired, " "), folder), "nothing expires in %s", folder)
			}
			before.loseForkInstead()
			before.failEachCall(faultystore.CutBody, expired)
			if !testing.Short() {
				before.failEachCall(faultystore.FailBefore, expired)
				before.failEachCall(faultystore.FailAfter, expired)
			}
		})
	}
}

func TestOS16_ASystemClockThatIsSetForwardMakesNoBaseExpire(t *testing.T) {
	var ahead atomic.Int64
	r := newBucketRig(t, func(c *engine.Config) {
		now := c.Now
		c.Wall = func() int64 { return now() + ahead.Load() }
	})
	r.days(2)
	before := r.bucket.Keys()
	ahead.Store(365 * state.Day)
	r.days(2)
	assert.DeepEqual(t, missingFrom(r.bucket, before), []string{})
}
