package broker

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/faultystore"
)

// wantUnavailable checks that a pop fails because of the bucket.
func (r *bucketRig) wantUnavailable(change ...func(*consume.PopRequest)) {
	r.Helper()
	_, err := r.tryPop(change...)
	r.wantCode(err, engine.CodeStorageUnavailable)
}

func TestOS26_ABucketThatFailsGivesNeitherAnEmptyPopNorDamage(t *testing.T) {
	for _, fault := range []faultystore.Fault{faultystore.FailBefore, faultystore.CutBody} {
		for _, fromTime := range []bool{false, true} { // then its position is in an object too
			t.Run(fmt.Sprint(fault, fromTime), func(t *testing.T) {
				r := newOffloadRig(t)
				r.push("before")
				r.later(state.Second)
				want, subscribe := "before a b", func(q *consume.PopRequest) { q.Group = "g" }
				if from := time.UnixMicro(r.now).UTC().Format(time.RFC3339Nano); fromTime {
					want, subscribe = "a b", func(q *consume.PopRequest) { q.Group, q.Mode, q.From = "g", "", from }
				}
				r.offloaded("p", "a", "b")
				r.pushTo("q", "local", "x")
				r.flushed()
				r.faultOn(isColdRead, fault)

				local, err := r.tryPop(subscribe)
				r.must(err)
				local.want("x")
				r.wantUnavailable(subscribe)
				r.wantUnavailable(subscribe, func(q *consume.PopRequest) { q.Pinned, q.Partition = true, "p" })
				r.pass(consume.DamagePause)
				r.wantUnavailable(subscribe)
				health := r.b.Telemetry.Health()
				assert.Assert(t, health.Degraded() && len(health.Damaged) == 0 && len(r.b.Offloader.Status().Lost) == 0)

				r.fail(nil)
				r.pass(consume.DamagePause)
				cold, err := r.tryPop(subscribe)
				r.must(err)
				cold.want(want).attempt(1)
				health = r.b.Telemetry.Health()
				assert.Assert(t, !health.Degraded())
			})
		}
	}
}

func TestOS26_LocalMessagesPassOffloadedOnesWhileTheBucketHangs(t *testing.T) {
	r := newOffloadRig(t)
	for _, part := range series("cold", 50) {
		r.pushTo("q", part, "a")
	}
	r.offload()
	r.cfg.Manual = false // so that a fetch outlasts its request
	r.reopen()
	back := make(chan struct{})
	r.bucket.SetHook(func(ctx context.Context, _ faultystore.Call) faultystore.Fault {
		select {
		case <-back:
		case <-ctx.Done():
		}
		return faultystore.None
	})
	req := consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Batch: 10, Mode: "all"}
	for _, id := range series("local", 3) {
		r.pushTo("q", id, id)
		res, err := r.b.Consumer.Pop(t.Context(), req)
		r.must(err)
		(&popped{r.rig, res}).want(id).ack(id + "=completed")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := r.b.Consumer.Pop(ctx, req)
	r.wantCode(err, engine.CodeStorageUnavailable)

	close(back)
	res, err := r.b.Consumer.Pop(t.Context(), req)
	r.must(err)
	(&popped{r.rig, res}).want("a").attempt(1)
}

func TestOS26_APopReadsFewChunksAndAReplayReadsEachOnce(t *testing.T) {
	r := newOffloadRig(t)
	r.pushKiB("p", 10_000)
	r.offload()
	reads := r.countColdReads()
	for next := queend.Offset(0); next < 10_000; {
		before, batch := reads.Load(), r.consumeAll().Messages
		assert.Assert(t, reads.Load()-before <= 4, reads.Load()-before)
		assert.Assert(t, len(batch) > 0)
		for i := range batch {
			assert.Equal(t, batch[i].Offset, next)
			next++
		}
	}
	assert.Equal(t, reads.Load(), int64(10))
}

func TestOS26_AMessageMayBeLargerThanTheCacheAndThePopsShare(t *testing.T) {
	r := newOffloadRig(t, func(c *engine.Config) { c.Objects.CacheBytes = 1 })
	large := make([]byte, 6<<20)
	_, err := rand.NewChaCha8([32]byte{}).Read(large)
	r.must(err)
	r.pushItems([]produce.PushItem{{Queue: "q", Partition: "p", Payload: large}})
	r.offload()
	assert.Equal(t, r.part("p").LocalStart(), queend.Offset(1))
	assert.Assert(t, bytes.Equal(r.pop(1).Messages[0].Payload, large))
}

func TestOS25_WrongBytesAreFetchedOnceMore(t *testing.T) {
	r := newOffloadRig(t)
	r.pushKiB("p", 10)
	r.offload()
	flips := 1
	r.faultOn(func(faultystore.Call) bool { flips--; return flips == 0 }, faultystore.FlipBit)
	assert.Equal(t, len(r.pop(10).Messages), 10)
	assert.Equal(t, flips, -1)
	assert.Equal(t, len(r.b.Offloader.Status().Lost), 0)
}

func TestOS25_ALostObjectIsReportedAndMarksNoNode(t *testing.T) {
	for name, lose := range map[string]func(*faultystore.Store, string){
		"missing": (*faultystore.Store).Remove,
		"damaged": (*faultystore.Store).Damage,
		"short":   func(s *faultystore.Store, key string) { s.Set(key, s.Object(key)[:500]) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newOffloadRig(t)
			r.pushKiB("p", 10)
			r.offload()
			key := r.coldKeys()[0]
			lose(r.bucket, key)
			r.pushTo("q", "local", "x")
			r.pop(100).want("x")
			_, err := r.tryPop()
			assert.Assert(t, store.IsDamage(err), err)
			assert.ErrorContains(t, err, key)
			assert.Equal(t, len(r.b.Offloader.Status().Lost), 1)
			assert.Equal(t, len(r.b.Telemetry.Health().Damaged), 0)

			r.purge(nil)
			r.pop(1).want("")
			assert.Equal(t, len(r.b.Offloader.Status().Lost), 0)
		})
	}
}

func TestOS26_ALostObjectHoldsUpNoPartitionWhosePositionIsInAnother(t *testing.T) {
	for lost, sound := range []string{"p1", "p0"} {
		t.Run(sound, func(t *testing.T) {
			r := newOffloadRig(t)
			r.pushTo("q", "p0", "before")
			r.pushTo("q", "p1", "before")
			r.later(state.Second)
			from := time.UnixMicro(r.now).UTC().Format(time.RFC3339Nano)
			r.pushKiB("p0", 1100)
			r.pushTo("q", "p1", "a")
			r.flushed()
			r.work(2 * state.Minute) // only p0 is large enough to go at once
			r.offload()
			assert.Equal(t, len(r.coldKeys()), 2)
			r.bucket.Remove(store.ObjectKey(&r.b.Engine.State.Objects.Get(r.part(fmt.Sprint("p", lost)).Cold()[0].File).ObjectInfo))

			subscribe := func(q *consume.PopRequest) {
				q.Group, q.Mode, q.From, q.Partitions, q.Batch = "g", "", from, 2, 5000
			}
			got, err := r.tryPop(subscribe)
			r.must(err)
			assert.Equal(t, got.Messages[0].Partition, sound)
			_, err = r.tryPop(subscribe)
			assert.Assert(t, store.IsDamage(err), err)
		})
	}
}

// overtakeNextPop gives p two objects, and makes the group g need a lookup in the second after a pop has read messages
// from the first: during that read, g is moved there, and p gets a delayed message, so that the pop must find out
// whether the one at its position is delayed too. onSecond decides each read of the second object.
func (r *bucketRig) overtakeNextPop(onSecond func(key string) faultystore.Fault) {
	r.Helper()
	r.offloaded("p", "a", "b")
	r.offloaded("p", "c", "d")
	r.options(func(o *state.Options) { o.DelayedProcessing = 60 })
	keys := r.objectKeys()
	overtake := sync.OnceFunc(func() {
		_, err := r.b.Admin.Seek(r.Context(), admin.SeekRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", Partition: new("p"), To: admin.SeekTarget{Offset: new(queend.Offset(2))}})
		r.must(err)
		r.push("delayed")
	})
	r.bucket.SetHook(func(_ context.Context, c faultystore.Call) faultystore.Fault {
		switch c.Key {
		case keys[0]:
			overtake()
		case keys[1]:
			return onSecond(c.Key)
		}
		return faultystore.None
	})
}

func TestOS26_ALostObjectIsNotBlamedOnAnotherPartitionThatWaitsForALookup(t *testing.T) {
	r := newOffloadRig(t)
	r.pushTo("q", "sound", "before")
	r.later(state.Second)
	from := time.UnixMicro(r.now).UTC().Format(time.RFC3339Nano)
	r.pushTo("q", "sound", "x", "y")
	r.overtakeNextPop(func(key string) faultystore.Fault {
		r.bucket.Remove(key)
		return faultystore.None
	})
	r.pushTo("q", "sound", "delayed") // so it needs a timestamp after its position, in the same round as p

	subscribe := func(q *consume.PopRequest) { q.Group, q.Mode, q.From, q.Partitions = "g", "", from, 2 }
	got, err := r.tryPop(subscribe)
	r.must(err)
	got.want("x y")
	_, err = r.tryPop(subscribe)
	assert.ErrorContains(t, err, r.objectKeys()[1])
}

func TestOS26_APopDoesNotSpinOnALookupThatFailsAfterItHasReadMessages(t *testing.T) {
	r := newOffloadRig(t)
	r.overtakeNextPop(func(string) faultystore.Fault { return faultystore.FailBefore })
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := r.b.Consumer.Pop(ctx,
		consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", Batch: 2, Mode: "all"})
	assert.NilError(t, ctx.Err(), "only its deadline has ended the pop")
	r.wantCode(err, engine.CodeStorageUnavailable)
}

func TestOS26_APopIsEmptyAgainOnceTheBucketIsBackAndNothingIsDue(t *testing.T) {
	r := newOffloadRig(t)
	r.offloaded("p", "a")
	r.fail(isColdRead)
	r.wantUnavailable()
	r.fail(nil)
	r.options(func(o *state.Options) { o.DelayedProcessing = 30 * 24 * 3600 })
	r.work(10 * state.Second)
	r.pop(1).want("")
}

func TestOS25_APinnedPopShowsALostObjectToTheDiagnosis(t *testing.T) {
	for _, group := range []string{"all", "g"} { // the position of g is in the object too
		t.Run(group, func(t *testing.T) {
			r := newOffloadRig(t)
			r.offloadedAround()
			r.bucket.Remove(r.coldKeys()[0])
			_, err := r.tryPop(func(q *consume.PopRequest) { q.Group, q.Pinned, q.Partition = group, true, "p" })
			assert.Assert(t, store.IsDamage(err), err)
			assert.Equal(t, string(r.diagnose(group).Findings[0].Cause), "damaged")
		})
	}
}

func TestOS25_ASeekPastALostObjectCountsAlsoWhileAPopReadsIt(t *testing.T) {
	for _, pinned := range []bool{false, true} {
		t.Run(fmt.Sprint("pinned=", pinned), func(t *testing.T) {
			r := newOffloadRig(t)
			r.offloaded("p", "a")
			r.bucket.Remove(r.coldKeys()[0])
			r.bucket.SetHook(func(context.Context, faultystore.Call) faultystore.Fault {
				r.fail(nil)
				r.seek("g", admin.SeekTarget{ToEnd: true})
				return faultystore.None
			})
			_, err := r.tryPop(func(q *consume.PopRequest) { q.Group, q.Pinned, q.Partition = "g", pinned, "p" })
			assert.Assert(t, err == nil || store.IsDamage(err), err)
			assert.Equal(t, r.cursor("g"), queend.Offset(0))
			r.popAs("g", 1).want("")
		})
	}
}
