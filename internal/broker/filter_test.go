package broker

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"gotest.tools/v3/assert"

	"queend"
	"queend/internal/engine"
	"queend/internal/queue/admin"
	"queend/internal/queue/consume"
	"queend/internal/queue/deadletter"
	"queend/internal/queue/delivery"
	"queend/internal/queue/produce"
	"queend/internal/state"
	"queend/internal/stream"
)

// The model test compares filters with the other features. These tests have the sizes and settings that it lacks.

// matching pops as the group g, whose filter matches the messages that begin with an a.
func (r *rig) matching(n int) *popped {
	r.Helper()
	return &popped{r, r.popReq(func(q *consume.PopRequest) { q.Batch, q.Group, q.Where = n, "g", "data prefix 'a'" })}
}

func (r *rig) filteredOut() (n uint64) {
	r.b.Engine.Locked(func() { n = delivery.Of(r.part("p").Queue.Groups["g"]).Filtered })
	return n
}

func TestG2_APopMakesARoundedFilterExact(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("a")
	pop := func(filter string) error {
		_, refused := r.b.Consumer.Pop(t.Context(),
			consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g", Where: filter})
		return refused
	}
	r.must(pop("data = 1.2345678901234568e18"))
	r.must(pop("data = 1234567890123456789"))
	r.wantCode(pop("data = 1234567890123456790"), engine.CodeWhereMismatch)
}

func TestG7_AnAckOfAMessageThatDoesNotMatchChangesNothing(t *testing.T) {
	inMemoryAndOnDisk(t, func(r *rig, settle func()) {
		r.push("x0", "a1", "x2", "a3", "x4", "a5", "x6")
		settle()
		got := r.matching(2).want("a1 a3")
		r.said(got.ack("x0=completed x2=dlq x4=completed"), "ghost")
		r.said(got.ack("a1=dlq a3=dlq"), "dlq")
		r.said(r.leaseless("g", "x6=completed a3=completed"), "ghost noop")
		assert.Equal(r.T, r.cursor("g"), queend.Offset(4))
		assert.Equal(r.T, r.filteredOut(), uint64(3))
	})
}

func TestG8_APopGoesOnThroughSeveralClaims(t *testing.T) {
	inMemoryAndOnDisk(t, func(r *rig, settle func()) {
		r.push(series("x", 25_000)...)
		r.push("a")
		settle()
		before := r.b.Engine.Log.Last()
		r.matching(1).want("a")
		assert.Equal(r.T, r.b.Engine.Log.Last()-before, queend.LSN(4), "the registration, and one record for each 10,000")
		assert.Equal(r.T, r.filteredOut(), uint64(25_000))
	})
}

func TestG8_AClaimExaminesAtMost16MiB(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("a0")
	for range 20 {
		_, err := r.b.Producer.Push(t.Context(), nil, state.DefaultTenant, nil, []produce.PushItem{{Queue: "q", Partition: "p", Payload: bytes.Repeat([]byte("1"), 1<<20)}})
		r.must(err)
	}
	r.push("a1")
	r.matching(2).want("a0").ack("a0=completed")
	assert.Equal(t, r.cursor("g"), queend.Offset(15))
	r.matching(2).want("a1")
}

func TestG8_APopThatFindsNoMatchEndsInTime(t *testing.T) {
	t.Parallel()
	var step int64
	r := newRig(t)
	r.push(series("x", 45_000)...)
	r.push("a")
	now := r.cfg.Now
	r.cfg.Now = func() int64 { r.later(step); return now() }
	r.cfg.Manual = true
	r.reopen()
	step = 2 * state.Second // for each hold of the lock
	assert.Equal(t, r.matching(1).want("").Empty, consume.EmptyTimeout)
	assert.Assert(t, r.cursor("g") > 0)
	step = 0
	r.matching(1).want("a")
}

func TestG6_ABatchEndsBeforeTooManyGaps(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	var ids []string
	for i := range 600 {
		ids = append(ids, fmt.Sprint("a", i), fmt.Sprint("x", i))
	}
	r.push(ids...)
	for attempt := 1; attempt <= 2; attempt++ {
		assert.Equal(t, len(r.matching(1000).attempt(attempt).Messages), 513)
		r.pass(state.Hour)
	}
	r.said(r.matching(1000).ack("a512=completed"), "ok")
	assert.Equal(t, string(r.matching(1000).Messages[0].TxnID), "a513")
}

func TestW13_AWrongKeyPassesNoMessage(t *testing.T) {
	t.Parallel()
	r := encryptedRig(t)
	r.push("x0", "a1", "x2", "a3", "x4")
	r.matching(1).want("a1").ack("a1=completed")
	r.restartWithKeys(2)
	r.wantHeldBack(consume.PopRequest{Group: "g", Where: "data prefix 'a'"})
	r.restartWithKeys(1)
	r.matching(5).want("a3")
}

func TestG8_AFilterReadsOffloadedMessages(t *testing.T) {
	r := newOffloadRig(t)
	r.offloaded("p", "x0", "a1")
	r.offloaded("p", "x2", "a3")
	r.fail(everyCall)
	_, err := r.tryPop(func(q *consume.PopRequest) { q.Group, q.Where = "g", "data prefix 'a'" })
	r.wantCode(err, engine.CodeStorageUnavailable)
	r.fail(nil)
	r.pass(state.Minute)
	r.matching(5).want("a1 a3")
}

func TestG5_AReplayToTheGroupIsDeliveredAlthoughItsIDHasChanged(t *testing.T) {
	inMemoryAndOnDisk(t, func(r *rig, settle func()) {
		pop := func() *popped {
			return &popped{r, r.popReq(func(q *consume.PopRequest) {
				q.Group, q.Where = "g", "transactionId prefix 'a'"
			})}
		}
		r.push("a")
		r.said(pop().want("a").ack("a=dlq"), "dlq")
		r.push("x0")
		id := r.page().Letters[0].ID
		_, err := r.b.DeadLetters.ReplayByID(r.Context(), state.DefaultTenant, id,
			deadletter.ReplayTarget{OnlyGroup: true}, nil)
		r.must(err)
		r.push("x1")
		settle()
		replayed := "dlq:" + id.String()
		got := pop().want(replayed)
		r.said(got.ack(replayed+"=completed"), "ok")
		r.said(r.leaseless("g", replayed+"=completed"), "noop")
	})
}

func TestW13_AWrongKeyPassesNoReplayedDeadLetter(t *testing.T) {
	t.Parallel()
	r := encryptedRig(t)
	r.push("a")
	r.matching(1).want("a").ack("a=dlq")
	id := r.page().Letters[0].ID
	_, err := r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, id, deadletter.ReplayTarget{}, nil)
	r.must(err)
	r.restartWithKeys(2)
	r.wantHeldBack(consume.PopRequest{Group: "g", Where: "data prefix 'a'"})
	r.restartWithKeys(1)
	r.matching(1).want("dlq:" + id.String())
}

func TestG4_AWaitingPopWithTheOldFilterIsRefusedAndPassesItsWakeUpOn(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("x0")
	r.matching(1).want("")
	stale := r.parkPoll(func(q *consume.PopRequest) { q.Group, q.Where = "g", "data prefix 'a'" })
	following := r.parkPoll(func(q *consume.PopRequest) { q.Group = "g" })
	target := admin.FilterTarget{Tenant: state.DefaultTenant, Queue: "q", Group: "g"}
	r.must(r.b.Admin.SetFilter(t.Context(), target, "data prefix 'x'"))
	r.push("x1")
	_, _, err := r.b.Consumer.PollInBatch(new(consume.Batch), stale.poll)
	r.wantCode(err, engine.CodeWhereMismatch)
	assert.Equal(t, following.woken, 1)
	following.poll.Leave()
}

func TestG8_APopEndsInTimeWhileAnotherKeepsExamining(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("x")
	r.matching(1).want("")
	reads := &delivery.Of(r.part("p").Queue.Groups["g"]).Reads
	r.b.Engine.Locked(reads.Begin)
	var other sync.WaitGroup
	defer other.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	other.Go(func() {
		for ctx.Err() == nil {
			r.later(state.Second)
			r.b.Engine.Locked(func() { reads.End(); reads.Begin() })
			time.Sleep(time.Millisecond)
		}
	})
	res, err := r.b.Consumer.Pop(ctx, consume.PopRequest{Tenant: state.DefaultTenant, Queue: "q", Group: "g"})
	r.must(err)
	assert.Equal(t, res.Empty, consume.EmptyTimeout)
}

func TestG7_ARepeatedAckIsNotPlannedAgainForEachPartition(t *testing.T) {
	t.Parallel()
	var readings atomic.Int64 // of the clock, which each attempt reads
	r := newRig(t)
	var pushes []produce.PushItem
	for _, part := range series("p", 64) {
		pushes = append(pushes, produce.PushItem{
			Queue: "q", Partition: part, TxnID: []byte("a"), Payload: []byte(`"a"`),
		})
	}
	r.pushItems(pushes)
	now := r.cfg.Now
	r.cfg.Now, r.cfg.Manual = func() int64 { readings.Add(1); return now() }, true
	r.reopen()
	var items []consume.AckItem
	for _, m := range r.matching(64).Messages {
		items = append(items, ackCallOf(t, m.PartitionUUID, "", "a=completed")...)
	}
	r.ackItems("g", items)
	readings.Store(0)
	r.said(r.ackItems("g", items), "noop")
	assert.Assert(t, readings.Load() < 32, "%d readings", readings.Load())
}

func TestG7_ACycleAcksTheDeliveredMessageAlthoughAGapHasItsID(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.options(func(o *state.Options) { o.DedupWindowSeconds = 0 })
	r.push("a0")
	r.pushItems([]produce.PushItem{{Queue: "q", Partition: "p", TxnID: []byte("a1"), Payload: []byte(`"x"`)}})
	r.push("a1")
	lease := r.matching(2).want("a0 a1").LeaseID
	r.reopen() // forgets the ids of the batch
	at := r.registerStream(state.DefaultTenant, "n", "h")
	at.Partition = r.part("p").UUID.String()
	ack := &consume.CycleAck{TxnID: []byte("a1"), Lease: lease.String(), KeepLease: true}
	r.streamCycle(state.DefaultTenant, &stream.Cycle{Address: at, Group: "g", Ack: ack}, consume.CycleCommitted)
	assert.Equal(t, r.cursor("g"), queend.Offset(2))
}

func TestG5_AReplayThatItsGroupWouldPassOverIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("a")
	r.matching(1).want("a").ack("a=dlq")
	id := r.page().Letters[0].ID
	const likeCiphertext = `{"encrypted":"AAAA","iv":"AAAAAAAAAAAAAAAAAAAAAA==","authTag":"AAAAAAAAAAAAAAAAAAAAAA=="}`
	for _, payload := range []string{`"x"`, likeCiphertext} {
		_, err := r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, id,
			deadletter.ReplayTarget{Payload: payload}, nil)
		r.wantCode(err, engine.CodeBadRequest)
	}
	_, err := r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, id, deadletter.ReplayTarget{}, nil)
	r.must(err)
	r.matching(1).want("dlq:" + id.String())
	r.popAs("other", 2).want("a dlq:" + id.String())
}

func TestG6_PartitionsWithoutAMatchLeaveRoomForOthers(t *testing.T) {
	inMemoryAndOnDisk(t, func(r *rig, settle func()) {
		for i := range 10 {
			for _, id := range append(series(fmt.Sprint("x", i, "-"), 9), fmt.Sprint("a", i)) {
				r.pushTo("q", id, id)
			}
		}
		settle()
		r.matching(4).want("a0 a1 a2 a3")
		r.matching(7).want("a4 a5 a6 a7 a8 a9")
	})
}

func TestG5_AReplayByAddressNeedsOnlyGroupIfTheFilterReadsItsUnknownID(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("a")
	(&popped{r, r.popReq(func(q *consume.PopRequest) {
		q.Group, q.Where = "g",
			"transactionId !prefix '0'"
	})}).ack("a=dlq")
	_, err := r.b.DeadLetters.ReplayByAddress(t.Context(), state.DefaultTenant, r.part("p").UUID, []byte("a"),
		deadletter.ReplayTarget{}, nil)
	r.wantCode(err, engine.CodeBadRequest)
}

func TestG5_RefusedReplaysDoNotHoldUpThoseBehindThem(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.push("a0", "a1", "a2", "a3")
	r.matching(4).ack("a0=dlq a1=dlq a2=dlq a3=dlq")
	target := admin.FilterTarget{Tenant: state.DefaultTenant, Queue: "q", Group: "g"}
	r.must(r.b.Admin.SetFilter(t.Context(), target, "data >= 'a2'"))
	got, err := r.b.DeadLetters.ReplayMatches(t.Context(), deadletter.BulkReplay{Query: deadletter.DeadLetterQuery{Tenant: state.DefaultTenant, Queue: new("q"), Limit: 1}, DryRun: false, Producer: nil})
	r.must(err)
	assert.Equal(t, got, deadletter.ReplaySummary{Matched: 4, Replayed: 1, Failed: 2, Remaining: 3})
}

func TestG5_AReplayIsCheckedAsItWillBeDeliveredAlthoughTheKeyOpensItsPayload(t *testing.T) {
	t.Parallel()
	r := encryptedRig(t)
	r.push("a")
	r.matching(1).want("a").ack("a=dlq")
	ciphertext, err := r.b.Engine.Keys.Encrypt([]byte(`"a"`))
	r.must(err)
	_, err = r.b.DeadLetters.ReplayByID(t.Context(), state.DefaultTenant, r.page().Letters[0].ID, deadletter.ReplayTarget{Payload: string(ciphertext)}, nil)
	r.wantCode(err, engine.CodeBadRequest)
}

func TestG5_OnlyAMessageThatStillMatchesIsFiledAtTheDeliveryLimit(t *testing.T) {
	f := func(filter, delivered, filed string) {
		t.Run(filter, func(t *testing.T) {
			r := newRig(t)
			r.options(func(o *state.Options) { o.MaxDeliveries, o.LeaseTime = 1, 1 })
			r.push("a1", "a2")
			r.matching(1).want("a1")
			r.later(2 * state.Second)
			target := admin.FilterTarget{Tenant: state.DefaultTenant, Queue: "q", Group: "g"}
			r.must(r.b.Admin.SetFilter(t.Context(), target, filter))
			r.popAs("g", 1).want(delivered)
			id, _, _ := strings.Cut(r.deadLetters(), ":")
			assert.Equal(t, id, filed)
		})
	}
	f("data prefix 'a'", "a2", "a1")
	f("data = 'a2'", "a2", "")
	f("data = 'x'", "", "")
}
