package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"gotest.tools/v3/assert"
	is "gotest.tools/v3/assert/cmp"
	"gotest.tools/v3/poll"

	"queend/internal/engine"
	"queend/internal/state"
	"queend/test/faultystore"
)

func TestAnIdleBrokerUploadsNothing(t *testing.T) {
	r := newBucketRig(t)
	r.push("a")
	r.work(state.Day)
	r.work(state.Day)
	r.ship()
	before := r.bucket.Keys()
	r.work(state.Day)
	r.reopen()
	r.work(state.Day)
	assert.DeepEqual(t, r.bucket.Keys(), before)
	s := r.b.Shipper.Status()
	assert.Assert(t, s.Reaches == r.now && s.Lag == 0 && s.BaseAt != 0 && s.GapAt == 0, "%+v", s)
}

func TestAShipmentSyncsTheLogWithoutBeginningAGeneration(t *testing.T) {
	r := newBucketRig(t) // its commits are not synced
	before := r.b.Engine.Log.Stats().Generations
	for _, id := range series("m", 5) {
		assert.Equal(t, r.shipped(id).lsn, r.b.Engine.Log.Stats().Synced)
	}
	assert.Equal(t, r.b.Engine.Log.Stats().Generations, before)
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
	reached := r.b.Shipper.Status().Reaches
	r.push("a")
	m := r.moment()
	for i := range 6 {
		assert.ErrorIs(t, r.tryWork(state.Minute), faultystore.ErrInjected)
		r.push(fmt.Sprint(i))
		r.checkpointed(true)
	}
	health, s := r.b.Telemetry.Health(), r.b.Shipper.Status()
	assert.Assert(t, health.Degraded() && strings.Contains(s.Error, "injected"))
	assert.Assert(t, s.Reaches == reached && s.Lag > 6*state.Minute-state.Second, "%+v", s)
	r.reopen()
	held := r.b.Engine.Log.Stats().DiskBytes
	r.fail(nil)
	r.ship()
	r.work(state.Second)
	health = r.b.Telemetry.Health()
	assert.Assert(t, !health.Degraded() && r.b.Shipper.Status().GapAt == 0)
	assert.Assert(t, r.b.Engine.Log.Stats().DiskBytes < held/2)
	r.restores(m)
}

func TestNoLogIsKeptForABucketThatHasNeverWorked(t *testing.T) {
	t.Parallel()
	r := &bucketRig{bucket: faultystore.New()}
	r.fail(everyCall)
	r.rig = newRig(t, func(c *engine.Config) { c.Objects.Store, c.StatDisk = r.bucket, emptyDisk })
	r.pushLarge(2)
	r.checkpointed(true)
	r.checkpointed(true)
	assert.Assert(t, r.b.Engine.Log.Stats().DiskBytes < 1<<20)
}

func TestAFullDiskDropsTheUnshippedLogAndANewBaseFollows(t *testing.T) {
	skipIfShort(t)
	r := newBucketRig(t)
	before := r.shipped("a")
	r.fail(everyCall)
	r.pushLarge(33)
	lost := r.moment().time
	r.deleteQueue("q")
	r.checkpointed(true)
	r.checkpointed(true)
	assert.Assert(t, r.b.Engine.Log.Stats().DiskBytes > 33<<20)
	r.full.Store(true)
	assert.ErrorIs(t, r.tryWork(state.Minute), faultystore.ErrInjected)
	assert.Assert(t, r.b.Engine.Log.Stats().DiskBytes < 1<<20)
	r.full.Store(false)

	r.fail(func(c faultystore.Call) bool { return c.Op == faultystore.Put })
	assert.ErrorIs(t, r.tryWork(state.Minute), faultystore.ErrInjected)
	s := r.b.Shipper.Status()
	assert.Assert(t, s.GapAt != 0 && s.Reaches == 0, "%+v", s)
	r.reachesOnly(time.Time{}, "gap", before)

	r.fail(nil)
	r.reopen()
	r.ship()
	assert.Assert(t, r.b.Shipper.Status().Reaches != 0)
	r.restores(r.shipped("b"))
	r.reachesOnly(lost, "gap", before)
}

func TestAMoveToAnotherBucketIsNoGap(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	r.work(state.Minute)
	r.shipped("b")
	r.work(state.Minute)
	r.work(state.Minute) // the idle broker drops its log
	r.bucket = faultystore.New()
	r.cfg.Objects.Store = r.bucket
	r.reopen()
	r.ship()
	assert.Equal(t, r.b.Shipper.Status().GapAt, int64(0))
	r.restores(r.shipped("c"))
}

func TestADamagedLastObjectBeginsANewPeriod(t *testing.T) {
	r := newBucketRig(t)
	r.shipped("a")
	r.reopen()
	r.bucket.Damage(slices.Max(r.keys("log/")))
	r.ship()
	assert.Assert(t, r.b.Shipper.Status().GapAt != 0)
	r.restores(r.shipped("b"))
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
	r := newRig(t, func(c *engine.Config) { c.Manual, c.Objects.Store = false, bucket })
	<-hanging
	r.push("a", "b")
	r.pop(2).want("a b").ack("b=completed")
	r.checkpointed(true)
	r.must(r.b.Backup(t.Context(), &folder{dir: t.TempDir()}))
	assert.Assert(t, r.b.Shipper.Status().Ships)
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
	r := newRig(t, func(c *engine.Config) { c.Manual, c.Objects.Store = false, overwriting{bucket} })
	poll.WaitOn(t, func(poll.LogT) poll.Result {
		return poll.Compare(is.Contains(r.b.Shipper.Status().Error, "conditional"))
	})
	r.close()
	assert.Assert(t, !slices.ContainsFunc(bucket.Keys(), func(key string) bool { return !strings.HasPrefix(key, "probe/") }))
	assert.Assert(t, len(bucket.Keys()) <= 1)
}
