package broker

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/disk/datadir"
	"queend/internal/engine"
	"queend/internal/inspect"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/state"
	"queend/internal/stream"
	"queend/test/faultystore"
	"queend/test/shortcut"
)

// These tests cover the requests other than pops. api/offload_test.go has a table of all routes.

// failColdReads makes the reads of objects fail from now on, and counts them.
func (r *bucketRig) failColdReads() *atomic.Int64 {
	reads := new(atomic.Int64)
	r.fail(func(c faultystore.Call) bool { return isColdRead(c) && reads.Add(1) > 0 })
	return reads
}

// offloadedAround offloads the messages "before a b" of p, drops their ids, and registers the group g, which starts
// at a. It has no cursor, so only the object knows its position.
func (r *bucketRig) offloadedAround() {
	r.Helper()
	r.push("before")
	r.later(state.Second)
	from := time.UnixMicro(r.now).UTC().Format(time.RFC3339Nano)
	r.offloaded("p", "a", "b")
	r.work(state.Hour)
	r.popReq(func(q *consume.PopRequest) {
		q.Group, q.Mode, q.From, q.Pinned, q.Partition = "g", "", from, true, "none"
	})
}

// leaseOf pops from one partition, and returns the items for a call as in ackCallOf.
func (r *rig) leaseOf(part, call string) []consume.AckItem {
	r.Helper()
	res := r.popReq(func(q *consume.PopRequest) { q.Pinned, q.Partition, q.LeaseSeconds = true, part, 3600 })
	return ackCallOf(r.T, r.part(part).UUID, res.LeaseID.String(), call)
}

func (r *rig) transactAcks(items []consume.AckItem) (consume.TxnOutcome, error) {
	ops := []consume.TxnOp{txnPush("q", "out", "pushed")}
	for i := range items {
		ops = append(ops, consume.TxnOp{Ack: &items[i]})
	}
	return r.b.Consumer.Transaction(r.Context(), state.DefaultTenant, nil, ops, nil, consume.Riders{})
}

func TestOS27_AQueueDropsItsOverflowWithoutTheBucket(t *testing.T) {
	r := newOffloadRig(t)
	r.offloadedAround()
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = 3, true })
	reads := r.failColdReads()
	r.pushTo("q", "local", "x", "y")
	r.work(0)
	assert.Equal(t, reads.Load(), int64(0))
	assert.Equal(t, r.part("p").Start, queend.Offset(2))
}

func TestOS27_AnEstimatedPositionIsNeverDelivered(t *testing.T) {
	r := newOffloadRig(t)
	r.push("earlier")
	r.offloadedAround()
	r.options(func(o *state.Options) { o.MaxMessages, o.DropOldest = 4, true })
	r.pushTo("q", "local", "x")
	r.work(0)
	assert.Equal(t, r.part("p").Start, queend.Offset(1))
	r.wantStandings(inspect.GroupPartitionsQuery{Group: "g"}, "p:3:ready local:1:ready")
	(&popped{r.rig, r.popReq(func(q *consume.PopRequest) {
		q.Group, q.Pinned, q.Partition = "g", true,
			"p"
	})}).want("a b")
}

func TestOS27_AnAckOfSeveralPartitionsSettlesThoseThatAreLocal(t *testing.T) {
	r := newOffloadRig(t)
	r.offloaded("p", "a")
	r.offloaded("other", "b")
	r.work(state.Hour)
	r.pushTo("q", "local", "x")
	r.pushTo("q", "second", "y")
	r.flushed()
	cold, other := r.leaseOf("p", "a=completed"), r.leaseOf("other", "b=dlq")
	local, second := r.leaseOf("local", "x=dlq"), r.leaseOf("second", "y=completed")
	r.reopen() // empties the caches
	reads := r.failColdReads()

	out, err := r.transactAcks(second)
	assert.Assert(t, err == nil && out.Success && reads.Load() == 0, "%+v, %v", out, err)
	_, err = r.transactAcks([]consume.AckItem{local[0], cold[0]})
	r.wantCode(err, engine.CodeStorageUnavailable)
	for _, items := range [][]consume.AckItem{cold, {cold[0], other[0]}} {
		_, err = r.b.Consumer.Ack(t.Context(), state.DefaultTenant, "", items)
		r.wantCode(err, engine.CodeStorageUnavailable)
	}

	results := r.ackItems("", []consume.AckItem{cold[0], local[0], other[0]})
	assert.Assert(t, results[1].Success && results[1].DLQ, "%+v", results[1])
	for _, refused := range []consume.AckResult{results[0], results[2]} {
		assert.Assert(t, !refused.Success && strings.HasPrefix(refused.Error, "storage_unavailable"), "%+v", refused)
	}
	r.fail(nil)
	r.said(r.ackItems("", []consume.AckItem{cold[0], other[0]}), "ok dlq")
}

func TestOS27_AGroupThatLagsInTheBucketAcksLocalMessages(t *testing.T) {
	r := newOffloadRig(t)
	r.offloaded("p", "a", "b")
	r.work(state.Hour)
	r.push("x")
	r.flushed()
	reads := r.failColdReads()
	newest := &popped{r.rig, r.popReq(func(q *consume.PopRequest) { q.Group, q.Conflation = "newest", true })}
	r.reopen()
	r.said(newest.want("x").ack("unknown=completed"), "ghost")
	r.said(newest.ack("x=completed"), "ok")

	r.options(func(o *state.Options) { o.DedupWindowSeconds = 7 * 86400 }) // the cold run is now within the ack window
	r.seek("", admin.SeekTarget{ToBeginning: true})
	r.said(r.leaseless("", "x=completed"), "ok")

	repeated := &stream.Cycle{Address: r.registerStream(state.DefaultTenant, "n", "h"), Ack: &consume.CycleAck{TxnID: []byte("x"), KeepLease: true}}
	repeated.Partition = r.part("p").UUID.String()
	r.streamCycle(state.DefaultTenant, repeated, consume.CycleRepeated)
	assert.Equal(t, reads.Load(), int64(0))
}

func TestOS25_AFetchEndsWhereTheBucketFails(t *testing.T) {
	r := newOffloadRig(t)
	r.offloaded("p", "a")
	first := r.coldKeys()[0]
	r.offloaded("p", "b")
	r.push("c")
	r.fail(func(c faultystore.Call) bool { return isColdRead(c) && c.Key != first })
	entry := []inspect.FetchEntry{{Queue: "q", Partition: "p", MaxBytes: 1 << 20}}
	got, err := r.b.Query.Fetch(t.Context(), inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: entry})
	assert.Assert(t, err == nil && len(got[0].Records) == 1 && got[0].HighWatermark == 3, "%+v, %v", got, err)
	entry[0].Offset = 1
	_, err = r.b.Query.Fetch(t.Context(), inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: entry})
	r.wantCode(err, engine.CodeStorageUnavailable)
	_, err = r.b.Query.Messages(t.Context(), inspect.MessagesQuery{Tenant: state.DefaultTenant, From: 1, Limit: 10})
	r.wantCode(err, engine.CodeStorageUnavailable)
}

func TestOS25_AWaitForTheBucketEndsWithTheRequest(t *testing.T) {
	r := newOffloadRig(t)
	r.offloadedAround()
	within, id := r.part("p").Created+1, r.part("p").UUID.String()
	nack := r.leaseOf("p", "a=dlq")
	stream := &stream.Cycle{
		Address: r.registerStream(state.DefaultTenant, "n", "h"), Ack: &consume.CycleAck{TxnID: []byte("a")},
	}
	stream.Partition = id
	r.cfg.Manual = false // so that a fetch outlasts its request
	all := inspect.MessagesQuery{Tenant: state.DefaultTenant, From: 1, Limit: 10}
	failure := func(_ any, err error) error { return err }
	for name, request := range map[string]func(context.Context) error{
		"fetch": func(ctx context.Context) error {
			return failure(r.b.Query.Fetch(ctx, inspect.FetchRequest{Tenant: state.DefaultTenant, Entries: []inspect.FetchEntry{{Queue: "q", Partition: "p"}}}))
		},
		"offsets": func(ctx context.Context) error {
			return failure(r.b.Query.FetchOffsets(ctx, state.DefaultTenant, []inspect.OffsetEntry{{Queue: "q", Partition: "p", Time: within}}))
		},
		"listing": func(ctx context.Context) error { return failure(r.b.Query.Messages(ctx, all)) },
		"search": func(ctx context.Context) error {
			return failure(r.b.Query.SearchMessages(ctx, inspect.SearchQuery{MessagesQuery: all, TxnID: "a"}))
		},
		"message": func(ctx context.Context) error {
			return failure(r.b.Query.MessageByAddress(ctx, state.DefaultTenant, id, []byte("a"), 1))
		},
		"seek": func(ctx context.Context) error {
			return failure(shortcut.SeekQueue(ctx, r.b.Admin, state.DefaultTenant, "", "q",
				admin.SeekTarget{At: within}))
		},
		"purge": func(ctx context.Context) error {
			return failure(r.b.Admin.Purge(ctx,
				admin.PurgeRequest{Tenant: state.DefaultTenant, Queue: "q", Before: &within}))
		},
		"skip": func(ctx context.Context) error {
			return failure(r.b.Admin.Skip(ctx,
				admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Partition: "p"}))
		},
		"ack": func(ctx context.Context) error { return failure(r.b.Consumer.Ack(ctx, state.DefaultTenant, "", nack)) },
		"transaction": func(ctx context.Context) error {
			return failure(r.b.Consumer.Transaction(ctx, state.DefaultTenant, nil, []consume.TxnOp{{Ack: &nack[0]}},
				nil, consume.Riders{}))
		},
		"cycle": func(ctx context.Context) error {
			return failure(r.b.Streams.Cycle(ctx, state.DefaultTenant, nil, stream))
		},
	} {
		r.reopen()
		ctx, cancel := context.WithCancel(t.Context())
		r.bucket.SetHook(func(fetching context.Context, c faultystore.Call) faultystore.Fault {
			if isColdRead(c) {
				cancel()
				<-fetching.Done()
			}
			return faultystore.None
		})
		r.wantCode(request(ctx), engine.CodeStorageUnavailable)
		// Had the request waited for its own limit, that would count as a failure of the bucket.
		assert.Equal(t, r.b.Offloader.Status().Error, "", name)
		cancel()
	}
}

func TestOS25_TheDiagnosisTellsAFailingBucketFromDamage(t *testing.T) {
	r := newOffloadRig(t)
	r.offloaded("p", "a", "b")
	r.fail(everyCall)
	r.wantUnavailable()
	f := r.wantFindings("", "storage_unavailable:problem", "the bucket is unavailable. That holds up 2 messages.")
	assert.Assert(t, !strings.Contains(f.Remedy, "skip") && !strings.Contains(f.Remedy, "seek"), f.Remedy)
	assert.Assert(t, r.wantStandings(inspect.GroupPartitionsQuery{}, "p:2:storage_unavailable")[0].Head == nil)
	assert.Equal(t, r.b.Inspect.Gauges()[0].Groups[0].Blocked, 1)

	r.fail(nil)
	r.work(state.Minute)
	r.wantFindings("", "no_worker:problem", "2 messages in 1 partition are ready")
	assert.Equal(t, r.b.Inspect.Gauges()[0].Groups[0].Blocked, 0)

	r.bucket.Remove(r.coldKeys()[0])
	_, err := r.tryPop()
	assert.ErrorIs(t, err, datadir.ErrDamaged)
	r.wantFindings("", "damaged:problem", "missing from the bucket")
	health := r.b.Telemetry.Health()
	assert.Assert(t, health.Degraded() && len(health.Lost) == 1, "%+v", health)
}

func TestOS25_AnOperatorGetsPastALostObject(t *testing.T) {
	for name, pass := range map[string]func(r *bucketRig){
		"skip": func(r *bucketRig) {
			for range 3 {
				skipped, err := r.b.Admin.Skip(r.Context(), admin.SkipRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", Partition: "p"})
				assert.Assert(r, err == nil && skipped.TxnID == nil, "%+v, %v", skipped, err)
			}
		},
		"seek":  func(r *bucketRig) { r.seek("g", admin.SeekTarget{At: r.now - state.Minute}) },
		"purge": func(r *bucketRig) { r.purge(new(r.now - state.Minute)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newOffloadRig(t)
			r.offloadedAround()
			r.push("x")
			r.bucket.Remove(r.coldKeys()[0])
			_, err := r.tryPop(func(q *consume.PopRequest) { q.Group = "g" })
			assert.ErrorIs(t, err, datadir.ErrDamaged)
			pass(r)
			r.pass(5 * state.Second)
			r.popAs("g", 10).want("x")
		})
	}
}

func TestOS25_ASeekThatOnlyCountsInTheBucketDoesWithoutIt(t *testing.T) {
	r := newOffloadRig(t)
	r.offloadedAround()
	r.fail(everyCall)
	r.seek("g", admin.SeekTarget{ToEnd: true})
	assert.Equal(t, r.cursor("g"), queend.Offset(2))
}

func TestOffloadingWithoutABucketIsAcceptedAndExplained(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.options(func(o *state.Options) { o.OffloadAfterSeconds = 60 })
	r.register()
	r.wantFindings("", "no_bucket:notice healthy:ok", "the broker has no bucket")
}
