package broker

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/store"
	"queend/test/faultystore"
)

func TestOffloadedMessagesLeaveTheDiskAndAreStillDelivered(t *testing.T) {
	r := newOffloadRig(t)
	r.push("a", "b", "c")
	before := messageLines(r.inventory())
	r.offload()
	r.work(state.Hour)
	assert.Equal(t, len(r.coldKeys()), 1)
	assert.Equal(t, r.segmentBytes(), int64(0))
	r.reopen()
	assert.DeepEqual(t, messageLines(r.inventory()), before)

	r.push("d")
	r.flushed()
	r.push("e")
	r.said(r.pop(2).want("a b").ack("b=completed"), "ok")
	r.reopen() // forgets the ids of the batch
	batch := r.pop(10).want("c d e")
	r.reopen()
	batch.ack("c=completed")
	assert.Equal(t, r.cursor(state.QueueMode), queend.Offset(2))
}

func TestOS17_OnlyOldMessagesThatEveryGroupHasConsumedAreOffloaded(t *testing.T) {
	r := newOffloadRig(t)
	r.deadLetter("a")
	r.push("b", "c", "d")
	r.consumeAll()
	r.popAs("fast", 4).want("a b c d").ack("d=completed")
	r.popAs("slow", 2).want("a b").ack("b=completed")
	r.offload()
	assert.Equal(t, r.part("p").LocalStart(), queend.Offset(2))
	assert.Equal(t, len(r.part("p").Queue.DeadLetterPartition.Cold()), 0)

	r.full.Store(true)
	r.work(10 * state.Second)
	assert.Equal(t, r.part("p").LocalStart(), r.part("p").End, "a full disk does not wait for the slow group")
	r.popAs("slow", 2).want("c d")
}

func TestOS17_MessagesInTheDedupWindowStayLocal(t *testing.T) {
	r := newOffloadRig(t)
	r.options(func(o *state.Options) { o.DedupWindowSeconds = 3600 })
	r.pushKiB("p", 1100)
	r.later(30 * state.Minute)
	r.pushKiB("p", 1100)
	r.flushed()
	r.work(29 * state.Minute)
	assert.Equal(t, len(r.coldKeys()), 0)
	r.work(2 * state.Minute)
	assert.Equal(t, r.part("p").LocalStart(), queend.Offset(1100))
}

func TestOS18_AFewBytesWaitForADay(t *testing.T) {
	r := newOffloadRig(t)
	r.push("a")
	r.later(state.Hour)
	r.push("b")
	r.flushed()
	r.work(22 * state.Hour)
	assert.Equal(t, len(r.coldKeys()), 0)
	r.work(state.Hour + 2*state.Minute)
	assert.Equal(t, r.part("p").LocalStart(), queend.Offset(2))
	assert.Equal(t, len(r.part("p").Cold()), 1)
}

func TestOS18_AGroupThatLagsForDaysCausesOneRunADay(t *testing.T) {
	r := newOffloadRig(t)
	r.consumeAll()
	for i := range 100 {
		r.push(fmt.Sprint(i))
		r.later(state.Hour)
	}
	r.flushed()
	for range 60 {
		r.popReq(func(q *consume.PopRequest) { q.Batch, q.AutoAck = 1, true })
		r.work(state.Hour)
	}
	assert.Equal(t, r.part("p").LocalStart(), queend.Offset(50))
	assert.Assert(t, len(r.part("p").Cold()) <= 4, r.part("p").Cold())
}

func TestOS18_ObjectsAreBoundedAndRunsSpanLessThanADay(t *testing.T) {
	const size = 1 << 20
	r := newOffloadRig(t, func(c *engine.Config) { c.SegmentBytes = size })
	r.options(func(o *state.Options) { o.OffloadAfterSeconds = 0 })
	for range 5 {
		r.pushKiB("p", 10)
		r.pushKiB("large", 1200)
		r.later(10 * state.Hour)
	}
	before := messageLines(r.inventory())
	r.options(func(o *state.Options) { o.OffloadAfterSeconds = 60 })
	r.offload()
	r.work(state.Second)
	assert.Equal(t, r.b.Offloader.Status().EligibleBytes, int64(0))
	assert.Equal(t, r.segmentBytes(), int64(0))
	assert.DeepEqual(t, messageLines(r.inventory()), before)
	assert.Equal(t, len(r.part("p").Cold()), 2)
	assert.Equal(t, r.part("p").Cold()[0].Last, queend.Offset(29))
	for _, key := range r.coldKeys() {
		assert.Assert(t, len(r.bucket.Object(key)) <= size+size/16, key) // the first stripe is always taken
	}
}

func TestOS18_ADamagedFileKeepsOnlyItsOwnMessagesLocal(t *testing.T) {
	r := newOffloadRig(t)
	r.pushKiB("bad", 100)
	r.flushed()
	flip(t, byName(t, r.cfg.Dir+"/segments")[0], 5000)
	r.pushKiB("p", 100)
	r.flushed()
	r.later(2 * state.Day)
	assert.Assert(t, store.IsDamage(r.b.Offloader.RunIfDue()))
	r.later(state.Minute)
	r.must(r.b.Offloader.RunIfDue())
	assert.Equal(t, r.part("p").LocalStart(), queend.Offset(100))
	assert.Equal(t, r.part("bad").LocalStart(), queend.Offset(0))
}

func TestOS20_AFailedUploadLosesNothingAndLeavesNothing(t *testing.T) {
	for _, c := range []struct {
		op    faultystore.Op
		fault faultystore.Fault
	}{
		{faultystore.Put, faultystore.FailBefore}, {faultystore.Put, faultystore.FailAfter},
		{faultystore.GetRange, faultystore.CutBody}, {faultystore.GetRange, faultystore.FlipBit},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			r := newOffloadRig(t)
			r.push("a")
			r.flushed()
			r.faultOn(func(call faultystore.Call) bool { return isCold(call) && call.Op == c.op }, c.fault)
			assert.Assert(t, r.tryWork(2*state.Day) != nil)
			assert.Equal(t, len(r.part("p").Cold()), 0)
			assert.Assert(t, r.b.Offloader.Status().EligibleBytes > 0)
			r.fail(nil)
			r.days(11)
			assert.Equal(t, len(r.coldKeys()), 1)
			assert.Equal(t, r.b.Offloader.Status().Objects, 1)
			r.pop(1).want("a")
		})
	}
}

func TestOS20_WhatIsPurgedDuringTheUploadStaysPurged(t *testing.T) {
	r := newOffloadRig(t)
	r.pushTo("q", "gone", "secret-1")
	r.push("secret-2")
	r.later(state.Second)
	between := r.now
	r.later(state.Second)
	r.push("kept")
	r.bucket.SetHook(func(_ context.Context, c faultystore.Call) faultystore.Fault {
		if isCold(c) && c.Op == faultystore.Put {
			r.purge(&between)
		}
		return faultystore.None
	})
	r.offload()
	r.fail(nil)
	assert.Equal(t, len(r.part("gone").Cold()), 0)
	assert.Assert(t, r.coldHas("secret"))
	r.days(12)
	assert.Assert(t, !r.coldHas("secret"))
	r.pop(10).want("kept")
}

func TestOS21_IdsLeaveTheDiskAlthoughMessagesAreRetainedForLong(t *testing.T) {
	r := newOffloadRig(t)
	r.options(func(o *state.Options) { o.RetentionEnabled, o.CompletedRetentionSeconds = true, 365*24*3600 })
	r.pushKiB("p", 1100)
	r.push("last")
	r.consumeAll()
	r.flushed()
	r.work(2 * state.Minute)
	assert.Equal(t, r.part("p").LocalStart(), r.part("p").End)
	assert.Assert(t, r.segmentBytes() < 100<<10, "the payloads go at once")
	reads := r.countColdReads()
	r.said(r.leaseless("", "last=completed"), "noop")
	r.work(15 * state.Minute)
	assert.Equal(t, r.segmentBytes(), int64(0))
	r.options(func(o *state.Options) { o.DedupWindowSeconds = 3600 })
	r.push("last")
	assert.Equal(t, reads.Load(), int64(0))
}

func TestOS21_AnOffloadedJobKeepsItsIDOnTheDiskUntilItEnds(t *testing.T) {
	r := newOffloadRig(t)
	r.settings("q", "delivery=parallel", "offloadAfterSeconds=60", "dedupWindowSeconds=60")
	r.wantStatuses("queued", version("1"))
	r.offload()
	r.work(state.Hour)
	assert.Equal(t, len(r.coldKeys()), 1)
	reads := r.countColdReads()
	r.wantStatuses("duplicate", version("2"))
	assert.Equal(t, reads.Load(), int64(0))
	r.runAll("1")
	r.work(state.Hour)
	assert.Equal(t, len(r.part(state.DefaultPartition).Runs()), 0)
	r.wantStatuses("queued", version("3"))
}

func TestOS21_APurgedJobKeepsItsTimeBeforeOffloadedOnes(t *testing.T) {
	r := newOffloadRig(t, func(c *engine.Config) { c.TxnWindowSeconds = 604800 })
	r.settings("q", "delivery=parallel", "priorities=true", "offloadAfterSeconds=60", "dedupWindowSeconds=60",
		"resultRetentionSeconds=604800", "partitionIdleSeconds=604800")
	r.wantStatuses("queued", version("1", "9"))
	r.later(state.Second)
	r.wantStatuses("queued", version("2", "replace"))
	r.runAll("2")
	pushed := r.job("a").CreatedAt
	r.flushed()
	r.later(state.Second)
	between := r.now
	r.later(state.Second)
	r.pushTo("q", "", "b")
	r.pop(1).want("b").settleJobs("completed")
	r.purge(&between)
	r.offload()
	assert.Equal(t, r.part(state.DefaultPartition).Cold()[0].First, queend.Offset(1))
	r.states("a=completed")
	assert.Equal(t, r.job("a").CreatedAt, pushed)
}

func TestOS21_AGroupThatStartsAfterAJobDoesNotKeepItsID(t *testing.T) {
	r := newOffloadRig(t)
	r.settings("q", "delivery=parallel", "offloadAfterSeconds=60", "dedupWindowSeconds=60")
	r.wantStatuses("queued", version("1"))
	r.runAll("1")
	r.later(state.Minute)
	r.popReq(func(q *consume.PopRequest) { q.Group, q.Mode = "late", "new" })
	r.offload()
	r.work(state.Hour)
	assert.Equal(t, len(r.coldKeys()), 1)
	assert.Equal(t, len(r.part(state.DefaultPartition).Runs()), 0)
}

func TestOS27_RetentionAndOrdinaryConsumersReadNoObject(t *testing.T) {
	r := newOffloadRig(t, func(c *engine.Config) { c.EncryptionKey = make([]byte, 32) })
	r.setEncryption(true)
	r.push("a")
	r.later(10 * state.Hour)
	r.push("b")
	r.consumeAll()
	r.offload()
	r.reopen()
	reads := r.countColdReads()
	r.push("c")
	r.flushed()
	r.pop(10).want("c").ack("c=completed")

	r.options(func(o *state.Options) { o.RetentionEnabled, o.RetentionSeconds = true, 30*3600 })
	r.work(state.Minute)
	assert.Equal(t, r.part("p").Start, queend.Offset(0), "a is too old, but its run is not")
	r.work(6 * state.Hour)
	assert.Equal(t, r.part("p").Start, queend.Offset(2))
	assert.Equal(t, r.b.Offloader.Status().ColdBytes, int64(0))
	assert.Equal(t, reads.Load(), int64(0))
}

func TestOS27_ASeekByTimeIsExact(t *testing.T) {
	r := newOffloadRig(t)
	r.push("a", "b")
	r.later(state.Minute)
	at := r.now
	r.offloaded("p", "c", "d")
	r.seek("g", admin.SeekTarget{At: at})
	r.popAs("g", 10).want("c d")
}

func TestOS28_AnObjectIsRewrittenOnceItIsHalfUnused(t *testing.T) {
	r := newOffloadRig(t)
	for _, part := range []string{"a", "b", "c"} {
		r.pushKiB(part, 40)
		r.later(3 * state.Day)
	}
	r.offload()
	first := r.coldKeys()
	expire := func(days int64) {
		r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = days * 24 * 3600 })
		r.work(state.Hour)
	}
	expire(9)
	r.work(state.Day + state.Hour)
	assert.Assert(t, r.part("a").Empty())
	assert.DeepEqual(t, r.coldKeys(), first)
	expire(7)
	before := messageLines(r.inventory())
	assert.Equal(t, len(before), 40)
	r.options(func(o *state.Options) { o.MaxWaitTimeSeconds = 0 })
	r.days(11)
	assert.Equal(t, len(r.coldKeys()), 1)
	assert.Assert(t, len(r.bucket.Object(r.coldKeys()[0])) < 45<<10)
	assert.DeepEqual(t, messageLines(r.inventory()), before)
}

func TestOS29_AnObjectStaysForAsLongAsAnyMomentNeedsIt(t *testing.T) {
	r := newOffloadRig(t)
	r.offloaded("p", "a")
	r.ship()
	needs := r.moment()
	r.deleteQueue("q")
	day := 0
	for ; len(r.coldKeys()) > 0; day++ {
		assert.Assert(t, day < 11)
		r.days(1)
	}
	assert.Assert(t, day > 8, day)
	_, _, err := restoreFrom(t, r.bucket, needs.timeline, needs.time)
	assert.ErrorContains(t, err, "does not reach back")
	assert.Equal(t, r.b.Offloader.Status().Objects, 0)
}

// copyOf starts a broker on a copy of the directory.
func (r *bucketRig) copyOf() *bucketRig {
	r.close()
	dir := copyDir(r.T, r.cfg.Dir)
	r.open()
	return r.startOn(dir)
}

func TestOS31_CopiesDoNotDeleteEachOthersObjects(t *testing.T) {
	for _, purger := range []string{"winner", "loser"} {
		t.Run(purger, func(t *testing.T) {
			winner := newOffloadRig(t)
			winner.offloaded("p", "a")
			shared := winner.coldKeys()
			loser := winner.copyOf()
			winner.offloaded("own", "b")
			assert.ErrorContains(t, loser.tryWork(state.Second), "new-timeline")
			purges, reads := winner, loser
			if purger == "loser" {
				purges, reads = loser, winner
				_, err := loser.b.Shipper.NewTimeline(t.Context())
				assert.NilError(t, err)
			}
			purges.purge(nil)
			purges.days(12)
			reads.popFrom("g", "p").want("a")
			assert.Assert(t, purges.b.Offloader.Status().Kept.Bytes > 0)
			if purger == "winner" {
				assert.DeepEqual(t, purges.coldKeys(), shared) // its later object is not shared
			}

			reads.close()
			for _, key := range purges.b.Offloader.Status().Kept.Marks {
				purges.bucket.Remove(key)
			}
			purges.work(state.Hour)
			assert.Assert(t, !slices.Contains(purges.coldKeys(), shared[0]), "an operator has said that the other is gone")
		})
	}
}

func TestOS31_ABrokerThatAdoptsDeletesUnlessTheOldOneStillRuns(t *testing.T) {
	for _, runs := range []bool{false, true} {
		t.Run(fmt.Sprint(runs), func(t *testing.T) {
			old := newOffloadRig(t)
			old.offloaded("p", "a")
			heir := old.copyOf()
			for range 2 {
				heir.close()
				heir.must(os.Remove(heir.cfg.Dir + "/OWNER"))
				heir.open()
				heir.work(state.Second)
			}
			assert.Equal(t, len(heir.b.Offloader.Status().Adopted), 1, "the second timeline has no object")
			if runs {
				old.work(state.Hour)
			}
			heir.purge(nil)
			heir.days(12)
			if assert.Equal(t, len(heir.coldKeys()) == 1, runs); runs {
				old.pop(1).want("a")
			}
		})
	}
}

func TestOS32_ADirectoryStartsOnlyWithItsBucket(t *testing.T) {
	r := newOffloadRig(t)
	r.offloaded("p", "a")
	r.close()
	cfg, other := r.cfg, faultystore.New()
	cfg.Objects.Store = nil
	_, err := Open(cfg)
	assert.ErrorContains(t, err, "QUEEN_OBJECT_URL is not set")
	cfg.Objects.Store = other
	_, err = Open(cfg)
	assert.ErrorContains(t, err, "is not that bucket")

	own := r.bucket
	r.bucket, r.cfg.Objects.Store = other, other
	r.fail(everyCall)
	r.open()
	r.fail(nil)
	r.push("b")
	assert.ErrorContains(t, r.tryWork(2*state.Day), "is not that bucket")
	assert.Equal(t, len(other.Keys()), 0)
	r.wantUnavailable()
	assert.Equal(t, r.b.Offloader.Status().LostObjects, 0, "an operator might skip messages that the right bucket has")

	r.cfg.Objects.Store = own
	r.reopen()
	r.options(func(o *state.Options) { o.OffloadAfterSeconds = 0 })
	r.pop(10).want("a b")
}

func TestOS23_ASearchOfManyColdRunsKeepsFewInMemory(t *testing.T) {
	r := newOffloadRig(t, func(c *engine.Config) { c.DedupCacheBytes = 1 })
	for day := range 40 {
		r.push(series(fmt.Sprint(day, "-"), 20)...)
		r.later(state.Day + state.Second)
	}
	r.offload()
	r.segmentBytes()
	r.work(state.Hour)
	p := r.part("p")
	assert.Assert(t, len(p.Cold()) == 40 && len(p.Runs()) == 0, "%d %v", len(p.Cold()), p.Runs())
	for id, want := range map[string]queend.Offset{"0-3": 3, "8-0": 160, "39-19": 799, "none": queend.NoOffset} {
		var m store.Match
		r.must(r.b.Store.NewLookup().Plan(func(lookup *store.IDLookup) (ready bool) {
			assert.Check(t, lookup.LoadedItems() <= 8, lookup.LoadedItems())
			m, ready = lookup.Find(p, []byte(id), 0, 0, p.End-1)
			return ready
		}))
		assert.Assert(t, m.Found && m.Offset == want || !m.Found && want == queend.NoOffset, "%s: %+v", id, m)
	}
}
